-- Loads function libraries, and calls their functions. `glue.lua` passes what it has made for scripts.
--
-- As in Redis, the code of a library sees only a part of `redis` while it is loaded. So it registers the same functions
-- wherever it runs. The functions see what scripts see, without KEYS and ARGV.
local glue = ...
local globals, begin = glue.globals, glue.begin
local error, select, type, tostring, pairs, ipairs = error, select, type, tostring, pairs, ipairs
local find, lower = string.find, string.lower

local FLAGS = {}
for place, name in ipairs(glue.flag_names) do
  FLAGS[name] = 2 ^ (place - 1)
end

-- While a library is loaded: its callbacks by name, and their descriptions if those are wanted.
local callbacks, described

local function fail(text) error(text, 0) end

-- Redis takes a number for its text.
local function text_of(value)
  if type(value) == 'string' or type(value) == 'number' then return value .. '' end
end

local function mask_of(flags)
  if type(flags) ~= 'table' then
    fail('flags argument to redis.register_function must be a table representing function flags')
  end
  local mask = 0
  for _, flag in ipairs(flags) do
    mask = bit.bor(mask, type(flag) == 'string' and FLAGS[lower(flag)] or fail('unknown flag given'))
  end
  return mask
end

local function read_named(arguments)
  if type(arguments) ~= 'table' then
    fail('calling redis.register_function with a single argument is only applicable to Lua table '
      .. '(representing named arguments).')
  end
  local name, callback, description, mask
  for key, value in pairs(arguments) do
    key = lower(text_of(key) or fail('named argument key given to redis.register_function is not a string'))
    if key == 'function_name' then
      name = text_of(value) or fail('function_name argument given to redis.register_function must be a string')
    elseif key == 'description' then
      description = text_of(value) or fail('description argument given to redis.register_function must be a string')
    elseif key == 'callback' then
      callback = type(value) == 'function' and value
        or fail('callback argument given to redis.register_function must be a function')
    elseif key == 'flags' then
      mask = mask_of(value)
    else
      fail('unknown argument given to redis.register_function')
    end
  end
  if not name then fail('redis.register_function must get a function name argument') end
  if not callback then fail('redis.register_function must get a callback argument') end
  return name, callback, description, mask
end

local function register(...)
  if not callbacks then fail('redis.register_function can only be called on FUNCTION LOAD command') end
  local count, name, callback, description, mask = select('#', ...), nil, nil, nil, nil
  if count == 1 then
    name, callback, description, mask = read_named(...)
  elseif count == 2 then
    name, callback = ...
    name = text_of(name) or fail('first argument to redis.register_function must be a string')
    if type(callback) ~= 'function' then fail('second argument to redis.register_function must be a function') end
  else
    fail('wrong number of arguments to redis.register_function')
  end
  if described then
    if not find(name, '^[%w_]+$') then
      fail('Library names can only contain letters, numbers, or underscores(_) and must be at least one character long')
    end
    if callbacks[name] then fail('Function already exists in the library') end
    described[#described + 1] = { name, mask or 0, description }
  end
  callbacks[name] = callback
end

-- An unknown name is an error, as among the globals of a script.
local function strict(fields) return setmetatable(fields, getmetatable(globals)) end
local for_loading = strict({ register_function = register })
for _, name in ipairs({
  'log', 'LOG_DEBUG', 'LOG_VERBOSE', 'LOG_NOTICE', 'LOG_WARNING', 'REDIS_VERSION', 'REDIS_VERSION_NUM',
}) do
  for_loading[name] = redis[name]
end
for_loading = glue.protect(for_loading)
local LOADING_GLOBALS = strict({ redis = for_loading, server = for_loading })

-- The environment of all libraries. `scope.__index` says which globals it shows.
local scope = { __newindex = function() error('Attempt to modify a readonly table', 2) end }
local environment = setmetatable({}, scope)

-- By number: the compiled code of each library, and the callbacks of its last run.
local chunks, libraries

-- Runs the code of a library, which `code` replaces unless it is nil. The new number 1 forgets all others. With
-- `describes` it returns the name, the flags and the description of each function.
local function load(number, code, describes)
  if code then
    if number == 1 then chunks, libraries = {}, {} end
    local chunk, problem = glue.compile(code, '@user_function')
    chunks[number] = glue.set_env(chunk or fail('Error compiling function: ' .. problem), environment)
  end
  scope.__index, callbacks, described = LOADING_GLOBALS, {}, describes and {}
  libraries[number] = callbacks
  local is_done, problem = glue.try(chunks[number])
  callbacks = nil
  if not is_done then fail('Error registering functions: ERR ' .. tostring(problem)) end
  return described
end

local function call(number, name, keys, arguments)
  -- A load that has run out of time may have left its callbacks.
  scope.__index, callbacks = globals, nil
  begin()
  return (libraries[number][name](keys, arguments))
end

return load, call
