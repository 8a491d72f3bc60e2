-- The requests of bench/against-etcd, for wrk.
-- Arguments: kvstore|etcd, put|get|batch, value size in bytes, number of keys, puts per batch.

local digits = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"

local function base64(text)
  local out = {}
  for i = 1, #text, 3 do
    local a, b, c = text:byte(i, i + 2)
    local n = a * 65536 + (b or 0) * 256 + (c or 0)
    for k = 3, 0, -1 do
      local digit = math.floor(n / 64 ^ k) % 64 + 1
      out[#out + 1] = (k == 1 and not b or k == 0 and not c) and "=" or digits:sub(digit, digit)
    end
  end
  return table.concat(out)
end

local function random_text(bytes)
  local out = {}
  for i = 1, bytes do
    local digit = math.random(62)
    out[i] = digits:sub(digit, digit)
  end
  return table.concat(out)
end

local function key_of(i) return string.format("bench/%08d", i) end

local json = {["Content-Type"] = "application/json"}
local binary = {["Content-Type"] = "application/octet-stream", ["Accept"] = "application/octet-stream"}

local function make(system, operation, bytes, keys, batch)
  local value = random_text(bytes)
  local of_etcd = system == "etcd"
  local encoded = (of_etcd or operation == "batch") and base64(value)
  if operation == "batch" then
    local parts = {}
    local first = math.random(0, keys - 1)
    for i = 1, batch do
      local key = key_of((first + i) % keys)
      parts[i] = of_etcd and string.format('{"requestPut":{"key":"%s","value":"%s"}}', base64(key), encoded)
        or string.format('{"op":"put","key":"%s","value":"%s"}', key, encoded)
    end
    local list = table.concat(parts, ",")
    if of_etcd then return wrk.format("POST", "/v3/kv/txn", json, '{"success":[' .. list .. "]}") end
    return wrk.format("POST", "/api/v1/batch", json, '{"operations":[' .. list .. "]}")
  end
  local key = key_of(math.random(0, keys - 1))
  if operation == "put" then
    if not of_etcd then return wrk.format("PUT", "/api/v1/kv/" .. key, binary, value) end
    return wrk.format("POST", "/v3/kv/put", json,
      string.format('{"key":"%s","value":"%s"}', base64(key), encoded))
  end
  if not of_etcd then return wrk.format("GET", "/api/v1/kv/" .. key, binary) end
  return wrk.format("POST", "/v3/kv/range", json, string.format('{"key":"%s"}', base64(key)))
end

local requests, at = {}, 0

function init(args)
  math.randomseed(1)
  local system, operation = args[1], args[2]
  local bytes, keys, batch = tonumber(args[3]), tonumber(args[4]), tonumber(args[5])
  -- Build the requests in advance (up to 64 MiB), so that wrk uses little CPU during the measurement.
  local size = bytes * (operation == "batch" and batch or 1)
  for i = 1, math.max(16, math.min(keys, math.floor(2 ^ 26 / size))) do
    requests[i] = make(system, operation, bytes, keys, batch)
  end
end

function request()
  at = at % #requests + 1
  return requests[at]
end

function done(summary, latency)
  local errors = 0
  for _, count in pairs(summary.errors) do errors = errors + count end
  io.write(string.format(
    'RESULT {"requests": %d, "seconds": %.6f, "p50": %.3f, "p99": %.3f, "errors": %d}\n',
    summary.requests, summary.duration / 1e6, latency:percentile(50) / 1e3,
    latency:percentile(99) / 1e3, errors))
end
