-- Makes wrk send prepared requests in a cycle and print its results as JSON.  See harness.py.
-- The argument is a file in which each request follows a line with its length.
local ffi = require("ffi")

local requests, at = {}, 0

function init(args)
  local file = assert(io.open(args[1], "rb"))
  for length in file:lines() do requests[#requests + 1] = file:read(tonumber(length)) end
  file:close()
end

function request()
  at = at % #requests + 1
  return requests[at]
end

-- wrk's histogram, with one counter per microsecond.  Its Lua iterator takes quadratic time.
ffi.cdef("typedef struct { uint64_t count, limit, min, max, data[]; } stats;")

-- Returns the mean, p50 and p99 of the measured latencies, in microseconds.
--
-- wrk corrects for coordinated omission: for a latency L it adds samples at L - interval,
-- L - 2 * interval and so on, while they exceed the interval.  This function subtracts them.
local function measured(summary, latency)
  local stats = ffi.cast("stats**", latency)[0]
  local rounds = math.floor(summary.requests / tonumber(os.getenv("CONNECTIONS")))
  local interval = math.floor(summary.duration / rounds)
  local total, max = summary.requests - summary.errors.timeout, latency.max
  local seen, sum, p50, p99 = 0, 0, 0, 0
  for us = 0, max do
    local count = tonumber(stats.data[us])
    if us > interval and us + interval <= max then
      count = count - tonumber(stats.data[us + interval])
    end
    if seen < total * 0.5 then p50 = us end
    if seen < total * 0.99 then p99 = us end
    seen, sum = seen + count, sum + count * us
  end
  assert(seen == total, "the histogram does not match the number of requests: use wrk 4.1")
  return sum / math.max(total, 1), p50, p99
end

function done(summary, latency)
  local errors = 0
  for _, count in pairs(summary.errors) do errors = errors + count end
  local mean, p50, p99 = measured(summary, latency)
  io.write(string.format(
    'RESULT {"requests": %d, "errors": %d, "seconds": %f, "mean": %f, "p50": %f, "p99": %f, ' ..
    '"p99wrk": %f, "max": %f}\n',
    summary.requests - summary.errors.status, errors, summary.duration / 1e6, mean / 1e3, p50 / 1e3,
    p99 / 1e3, latency:percentile(99) / 1e3, latency.max / 1e3))
end
