-- wrk --threads=1 --script wrk.lua URL [CLEAR_STATUS CLEAR_TEXT LISTED_STATUS LISTED_TEXT] < numbers
--
-- Requests URL followed by each number in turn, and prints a summary as one line of JSON. Each line of the input has a
-- number, and 1 if it is listed or else 0. With the statuses and texts, every response must have the verdict of a request
-- in flight. wrk does not tell which request a response is for.

local ffi = require("ffi")
ffi.cdef("int clock_gettime(int clock, long *time);")
local CLOCK_MONOTONIC = 1
-- Timing starts after this many requests, so that it excludes the TLS handshakes.
local WARM_UP = 256

-- No request is sent during this time, so that none waits for the handshakes of other connections.
local HANDSHAKES_US = 400e3

local requests, sent, worker, start_at_us = {}, 0, nil, 0
-- For CLEAR and LISTED: the response, and the requests in flight.
local verdicts, verdict_of = { { pending = 0 }, { pending = 0 } }, {}
-- Global, so that done() can read them from the worker thread.
unexpected, warm_at_us, is_verified = 0, 0, 0

local function now_us()
  local time = ffi.new("long[2]")
  ffi.C.clock_gettime(CLOCK_MONOTONIC, time)
  return tonumber(time[0]) * 1e6 + tonumber(time[1]) / 1e3
end

function setup(thread)
  worker = thread
end

function init(args)
  for line in io.lines() do
    local digits, listed = line:match("(%d+) (%d)")
    verdict_of[#requests + 1] = verdicts[listed + 1]
    requests[#requests + 1] = wrk.format("GET", wrk.path .. "%2B" .. digits)
  end
  for i, verdict in ipairs(verdicts) do
    verdict.status, verdict.text = tonumber(args[2 * i - 1]), args[2 * i]
  end
  is_verified = args[1] and 1 or 0
  if not args[1] then
    response = nil
  end
  start_at_us = now_us() + HANDSHAKES_US
  -- A delay function slows wrk down, which would limit the rate of a static server.
  if not args[1] or wrk.scheme ~= "https" then
    delay = nil
  end
end

function delay()
  return sent > WARM_UP and 0 or math.max(start_at_us - now_us(), 0) / 1e3
end

function request()
  sent = sent + 1
  if sent == WARM_UP then
    warm_at_us = now_us()
  end
  local index = sent % #requests + 1
  verdict_of[index].pending = verdict_of[index].pending + 1
  return requests[index]
end

function response(status, _, body)
  for _, verdict in ipairs(verdicts) do
    if status == verdict.status and verdict.pending > 0 and body:find(verdict.text, 1, true) then
      verdict.pending = verdict.pending - 1
      return
    end
  end
  unexpected = unexpected + 1
end

function done(summary, latency)
  local errors = summary.errors
  print(string.format(
    '{"requests":%d,"duration_us":%d,"p50_us":%d,"p99_us":%d,"socket_errors":%d,"bad_responses":%d}',
    math.max(summary.requests - WARM_UP, 0), now_us() - worker:get("warm_at_us"),
    latency:percentile(50), latency:percentile(99),
    errors.connect + errors.read + errors.write + errors.timeout,
    worker:get("is_verified") == 1 and worker:get("unexpected") or errors.status))
end
