-- Prepares a Lua state for scripts: what they may use, and nothing that outlives them. The argument has the functions of
-- `library.rs`.
local rust = ...
local in_time = rust.in_time
local DEPTH = 1000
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
  in_time()
  if option == 'collect' or option == 'count' or option == 'step' then return collect(option) end
  return 0
end
math.random, math.randomseed = rust.math.random, rust.math.randomseed

-- Functions of Lua that could take for ever within one call, or more than the stack has.
local raw_unpack, raw_rep, raw_insert, raw_sort = unpack, string.rep, table.insert, table.sort
function unpack(list, from, to)
  -- Arguments take room from the results.
  if not from and not to and #list < 8000 then return raw_unpack(list) end
  from, to = from and from + 0 or 1, to and to + 0 or #list
  if not (from > -1e9 and to < 1e9 and to - from < 8000) then error('too many results to unpack', 2) end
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
  if select('#', ...) > 1 and not ((...) >= 0) then error("bad argument #2 to 'insert' (position out of bounds)", 2) end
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

-- A script cannot catch the end of its time.
local function checked(...)
  in_time()
  return ...
end
-- Of an error of `redis.call` it hears the text only, as in Redis.
local function told(is_done, ...)
  if is_done then return true, ... end
  local problem = ...
  if type(problem) == 'table' and type(problem.err) == 'string' then return false, problem.err end
  return false, problem
end
function pcall(...) return told(checked(try(...))) end
function xpcall(body, handler)
  return checked((function(is_done, ...)
    if is_done then return true, ... end
    return false, handler((...))
  end)(try(body)))
end

local major, minor, patch = string.match(rust.version, '(%d+)%.(%d+)%.(%d+)')
redis = {
  call = rust.redis.call, pcall = rust.redis.pcall, acl_check_cmd = rust.redis.acl_check_cmd, sha1hex = rust.redis.sha1hex,
  -- The first word is the code, unless it is the only one.
  error_reply = function(text)
    text = byte(text) == 45 and sub(text, 2) or text
    return { err = find(text, ' ', 1, true) and text or 'ERR ' .. text }
  end,
  status_reply = function(text) return { ok = text } end,
  log = function() end,
  setresp = function(version)
    version = tonumber(version)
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
      if type(value) ~= 'number' or value < least or value > most then
        error(format('bad argument #1 (expected integer between %d and %d)', least, most), 2)
      end
      own_settings()[name] = value
    end
    return settings[name]
  end
end
local function nothing(value) return value end
cjson = {
  encode = function(value)
    return rust.encode_json(value, settings.encodes, settings.digits, settings.converts, settings.ratio, settings.safe)
  end,
  decode = function(text) return rust.decode_json(text, settings.decodes) end,
  encode_number_precision = number('digits', 1, 17),
  encode_max_depth = number('encodes', 1, DEPTH),
  decode_max_depth = number('decodes', 1, DEPTH),
  encode_sparse_array = function(converts, ratio, safe)
    own_settings()
    if converts ~= nil then settings.converts = converts end
    settings.ratio, settings.safe = ratio or settings.ratio, safe or settings.safe
    return settings.converts, settings.ratio, settings.safe
  end,
  -- Numbers that JSON does not know are always decoded, and never encoded. Those are the defaults of Redis.
  encode_invalid_numbers = nothing, decode_invalid_numbers = nothing, encode_keep_buffer = nothing,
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
local function run(number, keys, arguments)
  globals.KEYS, globals.ARGV, settings = keys, arguments, DEFAULTS
  return (compiled[number]())
end
return add, run
