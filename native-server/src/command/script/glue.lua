-- Prepares a Lua state for scripts: what they may use, and nothing that outlives them. The arguments are the functions of
-- `library.rs`, the chunk of `functions.lua`, and the names of the flags of functions.
local rust, set_up_functions, flag_names = ...
local within_limits = rust.within_limits
local DEPTH, INT_MAX = 1000, 2 ^ 31 - 1
local compile, set_env, set, try, concat = loadstring, setfenv, rawset, pcall, table.concat
local byte, format, sub = string.byte, string.format, string.sub
local select, type = select, type
-- The tables that scripts see of the libraries, each with the table behind it.
local protected = {}

-- No files, no bytecode, no other environments, and no coroutines: the time limit does not reach into them.
for _, name in ipairs({
  'dofile', 'loadfile', 'print', 'newproxy', 'getfenv', 'setfenv', 'coroutine', 'require', 'module', 'package',
}) do
  _G[name] = nil
end
string.dump = nil
-- The settings of the collector would last beyond the script.
local collect = collectgarbage
function collectgarbage(option)
  option = option or 'collect'
  within_limits()
  if option == 'collect' or option == 'count' or option == 'step' then return collect(option) end
  return 0
end
math.random, math.randomseed = rust.math.random, rust.math.randomseed

-- What a library in C reads in an argument that must be an `int`; nil if it is neither a number nor the text of one.
local modf, tobit, tonumber = math.modf, rust.bit.tobit, tonumber
local function int(value)
  value = tonumber(value)
  if not value or value % 1 == 0 and value > -2 ^ 31 and value < 2 ^ 31 then return value end
  return value > -2 ^ 63 and value < 2 ^ 63 and tobit(modf(value) % 2 ^ 32) or 0
end

-- Functions of Lua that could take for ever within one call, or more than the stack has.
local raw_unpack, raw_rep, raw_insert, raw_sort = unpack, string.rep, table.insert, table.sort
function unpack(list, from, to)
  -- Arguments take room from the results.
  if not from and not to and #list < 8000 then return raw_unpack(list) end
  from, to = from or 1, to or #list
  local first, last = int(from), int(to)
  if first and last and (last - first >= 8000 or to - from >= 8000) then error('too many results to unpack', 2) end
  return raw_unpack(list, from, to)
end
function string.rep(text, count)
  if text == '' then return '' end
  local bytes = #tostring(text) * (tonumber(count) or 0)
  if bytes > 2 ^ 20 then rust.begin_long_call(bytes < 2 ^ 30 and bytes - bytes % 1 or 2 ^ 30) end
  return raw_rep(text, count)
end
local function check(list)
  if protected[list] then error('Attempt to modify a readonly table', 3) end
end
-- No list of more places fits into memory. But a table with a few far keys can have any length.
local function check_length(list)
  if type(list) == 'table' and #list > 2 ^ 22 then error('the list is too long', 3) end
end
function table.insert(list, ...)
  -- Scripts call it in their loops, so the usual list is let through without a call.
  if protected[list] or type(list) ~= 'table' or #list > 2 ^ 22 then
    check(list)
    check_length(list)
  end
  -- Lua moves all places from that one on, the empty ones too.
  if select('#', ...) > 1 and (int((...)) or 0) < -2 ^ 16 then
    error("bad argument #2 to 'insert' (position out of bounds)", 2)
  end
  return raw_insert(list, ...)
end
local function is_less(one, other) return one < other end
function table.sort(list, order)
  check(list)
  check_length(list)
  -- The clock is looked at only while Lua code runs, and long texts take long to compare.
  return raw_sort(list, order and function(one, other) return order(one, other) end or is_less)
end
local raw_remove = table.remove
function table.remove(list, ...)
  check(list)
  check_length(list)
  return raw_remove(list, ...)
end
for _, name in ipairs({ 'foreach', 'foreachi' }) do
  local raw = table[name]
  table[name] = function(list, visit) return raw(list, function(...) return visit(...) end) end
end

-- The matcher of Lua cannot be stopped, so all that uses patterns has ours.
local find, next_match, replace = rust.string.find, rust.string.next_match, rust.string.gsub
string.find, string.match = find, rust.string.match
function string.gmatch(text, pattern)
  text, pattern = sub(text, 1), sub(pattern, 1)
  local from = 0
  local function step(behind, ...)
    from = behind
    return ...
  end
  return function()
    if from then return step(next_match(text, pattern, from)) end
  end
end
string.gfind = string.gmatch
function string.gsub(text, pattern, made, most)
  if type(made) ~= 'table' then return replace(text, pattern, made, most) end
  return replace(text, pattern, function(key) return made[key] end, most)
end

-- A script cannot catch the end of its time or of its memory.
local function checked(...)
  within_limits()
  return ...
end
-- Of an error of `redis.call` it hears the text only, as in Redis.
local function told(is_done, ...)
  if is_done then return true, ... end
  local problem = ...
  local text = type(problem) == 'table' and problem.err
  if type(text) == 'string' or type(text) == 'number' then return false, text end
  return false, problem
end
function pcall(...) return told(checked(try(...))) end
local function handled(handler, is_done, ...)
  if is_done then return true, ... end
  local is_handled, problem = checked(try(handler, (...)))
  if is_handled then return false, problem end
  return false, 'error in error handling'
end
function xpcall(body, handler) return handled(handler, checked(try(body))) end

-- Makes a function that gives a reply for one text, and an error reply for anything else.
local function reply_of(make)
  return function(...)
    if select('#', ...) == 1 and type((...)) == 'string' then return make(...) end
    return { err = 'ERR wrong number or type of arguments' }
  end
end

local IS_LINE_END = { [10] = true, [13] = true }
local major, minor, patch = string.match(rust.version, '(%d+)%.(%d+)%.(%d+)')
redis = {
  call = rust.redis.call, pcall = rust.redis.pcall, acl_check_cmd = rust.redis.acl_check_cmd, sha1hex = rust.redis.sha1hex,
  -- The first word is the code, unless it is the only one.
  error_reply = reply_of(function(text)
    text = sub(text, byte(text) == 45 and 2 or 1, (find(text, '\0', 1, true) or 0) - 1)
    local space = find(text, ' ', 1, true)
    local first, last = (space or 0) + 1, #text
    while first <= last and IS_LINE_END[byte(text, first)] do first = first + 1 end
    while first <= last and IS_LINE_END[byte(text, last)] do last = last - 1 end
    return { err = (space and sub(text, 1, space) or 'ERR ') .. sub(text, first, last) }
  end),
  status_reply = reply_of(function(text) return { ok = text } end),
  log = function() end,
  -- They do nothing outside the debugger of Redis.
  debug = function() end,
  breakpoint = function() return false end,
  setresp = function(version)
    version = int(version)
    if version ~= 2 and version ~= 3 then error('RESP version must be 2 or 3.', 2) end
    rust.redis.setresp(version)
  end,
  replicate_commands = function() return true end,
  set_repl = function() end,
  LOG_DEBUG = 0, LOG_VERBOSE = 1, LOG_NOTICE = 2, LOG_WARNING = 3,
  REPL_NONE = 0, REPL_AOF = 1, REPL_SLAVE = 2, REPL_REPLICA = 2, REPL_ALL = 3,
  REDIS_VERSION = rust.version, REDIS_VERSION_NUM = major * 65536 + minor * 256 + patch,
}

bit, struct, cmsgpack = rust.bit, rust.struct, rust.cmsgpack
cmsgpack._NAME, cmsgpack._VERSION = 'cmsgpack', 'lua-cmsgpack 0.4.0'

-- Settings of `cjson` are those of one run. It gets its own when it changes one.
local DEFAULTS = { digits = 14, converts = false, ratio = 2, safe = 10, encodes = DEPTH, decodes = DEPTH }
local OWN, settings = { __index = DEFAULTS }, DEFAULTS
local function own_settings()
  if settings == DEFAULTS then settings = setmetatable({}, OWN) end
  return settings
end
-- Takes a number for a setting if there is one, and says what it is then.
local function number(name, least, most)
  return function(value)
    if value ~= nil then
      value = int(value)
      if not value or value < least or value > most then
        error(format('bad argument #1 (expected integer between %d and %d)', least, most), 2)
      end
      own_settings()[name] = value
    end
    return settings[name]
  end
end
local ratio_setting, safe_setting = number('ratio', 0, INT_MAX), number('safe', 0, INT_MAX)
local function is_on(value) return value ~= false and value ~= 'off' end
-- A setting that has no effect here.
local function fixed(default)
  return function(value)
    if value == nil then return default end
    return is_on(value)
  end
end
-- A script may allow any depth, but the stack of the thread has room for only so much.
local function depth(allowed) return allowed < DEPTH and allowed or DEPTH end
cjson = {
  encode = function(value)
    return rust.encode_json(value, depth(settings.encodes), settings.digits, settings.converts, settings.ratio, settings.safe)
  end,
  decode = function(text) return rust.decode_json(text, depth(settings.decodes)) end,
  encode_number_precision = number('digits', 1, 17),
  encode_max_depth = number('encodes', 1, INT_MAX),
  decode_max_depth = number('decodes', 1, INT_MAX),
  encode_sparse_array = function(converts, ratio, safe)
    if converts ~= nil then own_settings().converts = is_on(converts) end
    return settings.converts, ratio_setting(ratio), safe_setting(safe)
  end,
  -- Numbers that JSON does not know are always decoded, and never encoded. Those are the defaults of Redis.
  encode_invalid_numbers = fixed(false), decode_invalid_numbers = fixed(true), encode_keep_buffer = fixed(true),
  new = function() return cjson end,
  null = rust.null, _NAME = 'cjson', _VERSION = '2.1.0',
}

-- Scripts share one state: none may change what the next one finds.
local function protect(library)
  local shown = setmetatable({}, {
    __index = library,
    __newindex = function() error('Attempt to modify a readonly table', 2) end,
    __metatable = false,
  })
  protected[shown] = library
  return shown
end
for _, name in ipairs({ 'string', 'table', 'math', 'redis', 'cjson', 'cmsgpack', 'bit', 'struct' }) do
  _G[name] = protect(_G[name])
end
-- The name of Valkey.
server = redis
-- The table behind a library is read and listed, and never handed out.
local raw_get, raw_next, raw_pairs = rawget, next, pairs
function rawget(target, name) return raw_get(protected[target] or target, name) end
function next(target, name) return raw_next(protected[target] or target, name) end
function pairs(target)
  if protected[target] then return next, target, nil end
  return raw_pairs(target)
end
getmetatable('').__metatable = false

local globals, shown = {}, nil
function rawset(target, name, value)
  check(target)
  return set(target, name, value)
end
local raw_set_metatable = setmetatable
function setmetatable(target, ...)
  check(target)
  return raw_set_metatable(target, ...)
end
function loadstring(text, name)
  if byte(text, 1) == 27 then return nil, 'a script is text' end
  rust.begin_long_call(#tostring(text))
  local chunk, problem = compile(text, name)
  if not chunk then within_limits() end
  return chunk and set_env(chunk, shown), problem
end
function load(read, name)
  local pieces = {}
  for piece in read do
    if piece == '' then break end
    pieces[#pieces + 1] = piece
  end
  return loadstring(concat(pieces), name)
end
for name, value in pairs(_G) do
  globals[name] = value
end
shown = protect(setmetatable(globals, {
  __index = function(_, name)
    error(format("Script attempted to access nonexistent global variable '%s'", tostring(name)), 2)
  end,
}))
globals._G = shown

-- Compiles a script under a number. The number 1 forgets all others.
local compiled
local function add(number, text)
  if number == 1 then compiled = {} end
  local chunk, problem = loadstring(text, '@user_script')
  compiled[number] = chunk or error('Error compiling script: ' .. problem, 0)
end
local function begin(keys, arguments) globals.KEYS, globals.ARGV, settings = keys, arguments, DEFAULTS end
local function run(number, keys, arguments)
  begin(keys, arguments)
  return (compiled[number]())
end
return add, run, set_up_functions({
  compile = compile, set_env = set_env, try = try, protect = protect, globals = globals, begin = begin, flag_names = flag_names,
})
