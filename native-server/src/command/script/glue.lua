-- Prepares a Lua state for scripts: what they may use, and nothing that outlives them. The argument has the functions of
-- `library.rs`.
local rust = ...
local is_late, search = rust.is_late, rust.search
local DEPTH = 1000
local compile, set_env, set, try, concat = loadstring, setfenv, rawset, pcall, table.concat
local byte, char, format, sub = string.byte, string.char, string.format, string.sub
-- How the running script reaches commands, and the version of RESP that it has chosen.
local raw_call, protocol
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
  if is_late() then error('the script took too long', 0) end
  if option == 'collect' or option == 'count' or option == 'step' then return collect(option) end
  return 0
end
math.random, math.randomseed = rust.random, rust.randomseed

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
  check(list)
  check_length(list)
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

-- What uses patterns stands on `search`, which returns where the match begins and ends, and its captures. Its last argument says
-- for whom: a text without special characters is no pattern to `find`, and `^` is a character to `gmatch`.
local FIND, MATCH, WALK = 0, 1, 2
local function picked(text, first, last, ...)
  if first == nil then return nil end
  if select('#', ...) == 0 then return sub(text, first, last) end
  return ...
end
function string.find(text, pattern, from, is_plain) return search(text, pattern, from, is_plain, FIND) end
function string.match(text, pattern, from) return picked(text, search(text, pattern, from, false, MATCH)) end
function string.gmatch(text, pattern)
  text, pattern = sub(text, 1), sub(pattern, 1)
  local from = 1
  local function step(first, last, ...)
    if first == nil then
      from = nil
      return nil
    end
    -- Behind an empty match the next one begins a byte later.
    from = last < first and first + 1 or last + 1
    return picked(text, first, last, ...)
  end
  return function()
    if from == nil or from > #text + 1 then return nil end
    return step(search(text, pattern, from, false, WALK))
  end
end
string.gfind = string.gmatch

-- A replacement with its `%1`; `found` has the captures from its third place on.
local function expand(made, whole, found)
  local parts, at = {}, 1
  local percent = search(made, '%', 1, true, FIND)
  while percent do
    local digit = byte(made, percent + 1) or 0
    local value = char(digit)
    if digit == 48 or (digit == 49 and found[3] == nil) then
      value = whole
    elseif digit > 48 and digit <= 57 then
      value = found[digit - 46]
      if value == nil then error('invalid capture index', 3) end
    end
    parts[#parts + 1] = sub(made, at, percent - 1)
    parts[#parts + 1] = value
    at = percent + 2
    percent = at <= #made and search(made, '%', at, true, FIND)
  end
  parts[#parts + 1] = sub(made, at)
  return concat(parts)
end
function string.gsub(text, pattern, made, most)
  text, pattern = sub(text, 1), sub(pattern, 1)
  local kind = type(made)
  if kind == 'number' then
    made, kind = format('%s', made), 'string'
  elseif kind ~= 'string' and kind ~= 'table' and kind ~= 'function' then
    error("bad argument #3 to 'gsub' (string/function/table expected)", 2)
  end
  local parts, count, from = {}, 0, 1
  while count < (most or #text + 1) do
    local found = { search(text, pattern, from, false, MATCH) }
    local first, last = found[1], found[2]
    if first == nil then break end
    count = count + 1
    local whole, value = sub(text, first, last), nil
    if kind == 'string' then
      value = expand(made, whole, found)
    else
      if found[3] == nil then found[3] = whole end
      if kind == 'table' then value = made[found[3]] else value = made(raw_unpack(found, 3)) end
      if not value then
        value = whole
      elseif type(value) ~= 'string' and type(value) ~= 'number' then
        error('invalid replacement value (a ' .. type(value) .. ')', 2)
      end
    end
    parts[#parts + 1] = sub(text, from, first - 1)
    parts[#parts + 1] = value
    from = last + 1
    if last < first then
      -- The byte behind an empty match stays.
      parts[#parts + 1] = sub(text, first, first)
      from = first + 1
    end
    if from > #text + 1 or byte(pattern) == 94 then break end
  end
  parts[#parts + 1] = sub(text, from)
  return concat(parts), count
end

-- A script cannot catch the end of its time.
local function checked(...)
  if is_late() then error('the script took too long', 0) end
  return ...
end
-- Of an error of `redis.call` or of a library it hears the text only, as in Redis.
local function told(is_done, ...)
  if is_done then return true, ... end
  local problem = rust.plain_error((...))
  if type(problem) == 'table' and type(problem.err) == 'string' then return false, problem.err end
  return false, problem
end
function pcall(...) return told(checked(try(...))) end
function xpcall(body, handler)
  return checked((function(is_done, ...)
    if is_done then return true, ... end
    return false, handler(rust.plain_error((...)))
  end)(try(body)))
end

local function listed(...) return { n = select('#', ...), ... } end
local function spread(list) return unpack(list, 1, list.n) end

local function is_error(reply) return type(reply) == 'table' and reply.err ~= nil end
local major, minor, patch = string.match(rust.version, '(%d+)%.(%d+)%.(%d+)')
redis = {
  call = function(...)
    local reply = raw_call({ ... }, select('#', ...), protocol)
    if is_error(reply) then error(reply, 0) end
    return reply
  end,
  pcall = function(...) return raw_call({ ... }, select('#', ...), protocol) end,
  -- The first word is the code, unless it is the only one.
  error_reply = function(text)
    text = byte(text) == 45 and sub(text, 2) or text
    return { err = search(text, ' ', 1, true, FIND) and text or 'ERR ' .. text }
  end,
  status_reply = function(text) return { ok = text } end,
  sha1hex = function(...)
    if select('#', ...) ~= 1 then error('wrong number of arguments', 0) end
    return rust.sha1hex(...)
  end,
  acl_check_cmd = function(...)
    local reply = raw_call({ ... }, select('#', ...), protocol, true)
    if is_error(reply) then error(reply, 0) end
    return reply == 1
  end,
  log = function() end,
  setresp = function(version)
    version = tonumber(version)
    if version ~= 2 and version ~= 3 then error('RESP version must be 2 or 3.', 2) end
    protocol = version
  end,
  replicate_commands = function() return true end,
  set_repl = function() end,
  LOG_DEBUG = 0, LOG_VERBOSE = 1, LOG_NOTICE = 2, LOG_WARNING = 3,
  REPL_NONE = 0, REPL_AOF = 1, REPL_SLAVE = 2, REPL_REPLICA = 2, REPL_ALL = 3,
  REDIS_VERSION = rust.version, REDIS_VERSION_NUM = major * 65536 + minor * 256 + patch,
}

bit = rust.bit
struct = {
  pack = function(layout, ...) return rust.pack_struct(layout, listed(...)) end,
  unpack = function(layout, bytes, from) return spread(rust.unpack_struct(layout, bytes, from)) end,
  size = rust.struct_size,
}
local function unpack_limit(bytes, count, offset)
  -- Without a limit and an offset, Redis unpacks all and returns no offset.
  if count == 0 and (offset or 0) == 0 then return spread((rust.unpack_msgpack(bytes, nil, 0))) end
  local values, next_offset = rust.unpack_msgpack(bytes, count + 0, offset or 0)
  return next_offset, spread(values)
end
cmsgpack = {
  pack = function(...) return rust.pack_msgpack(listed(...)) end,
  unpack = function(bytes) return unpack_limit(bytes, 0, 0) end,
  unpack_one = function(bytes, offset) return unpack_limit(bytes, 1, offset) end,
  unpack_limit = unpack_limit,
  _NAME = 'cmsgpack', _VERSION = 'lua-cmsgpack 0.4.0',
}

-- Settings of `cjson` are those of one run.
local settings
local function reset()
  settings = { digits = 14, converts = false, ratio = 2, safe = 10, encodes = DEPTH, decodes = DEPTH }
end
-- Takes a number for a setting if there is one, and says what it is then.
local function number(name, least, most)
  return function(value)
    if value ~= nil then
      if type(value) ~= 'number' or value < least or value > most then
        error(format('bad argument #1 (expected integer between %d and %d)', least, most), 2)
      end
      settings[name] = value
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

-- Compiles a text. What comes of it runs with its keys, its arguments and the function that carries out commands, and returns
-- whether that went well, the result, and the version of RESP for it.
return function(text)
  local chunk, problem = loadstring(text, '@user_script')
  if not chunk then return nil, problem end
  return function(keys, arguments, call)
    globals.KEYS, globals.ARGV, raw_call, protocol = keys, arguments, call, 2
    reset()
    local is_done, result = try(chunk)
    return is_done, result, protocol
  end
end
