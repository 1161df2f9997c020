-- wrk --threads=1 --script wrk.lua URL [STATUS TEXT] < numbers
--
-- Requests URL followed by each number in turn, and prints a summary as one line of JSON.
-- With STATUS and TEXT, every response must have that status and contain that text.

local ffi = require("ffi")
ffi.cdef("int clock_gettime(int clock, long *time);")
local CLOCK_MONOTONIC = 1
-- Timing starts after this many requests, so that it excludes the TLS handshakes.
local WARM_UP = 256

local requests, sent, worker = {}, 0, nil
local expected_status, expected_text
-- Global, so that done() can read them from the worker thread.
unexpected, warm_at_us = 0, 0

local function now_us()
  local time = ffi.new("long[2]")
  ffi.C.clock_gettime(CLOCK_MONOTONIC, time)
  return tonumber(time[0]) * 1e6 + tonumber(time[1]) / 1e3
end

function setup(thread)
  worker = thread
end

function init(args)
  for digits in io.lines() do
    requests[#requests + 1] = wrk.format("GET", wrk.path .. "%2B" .. digits)
  end
  expected_status, expected_text = tonumber(args[1]), args[2]
  if not expected_status then
    response = nil
  end
end

function request()
  sent = sent + 1
  if sent == WARM_UP then
    warm_at_us = now_us()
  end
  return requests[sent % #requests + 1]
end

function response(status, _, body)
  if status ~= expected_status or not body:find(expected_text, 1, true) then
    unexpected = unexpected + 1
  end
end

function done(summary, latency)
  local errors = summary.errors
  print(string.format(
    '{"requests":%d,"duration_us":%d,"p50_us":%d,"p99_us":%d,"socket_errors":%d,"bad_responses":%d}',
    math.max(summary.requests - WARM_UP, 0), now_us() - worker:get("warm_at_us"),
    latency:percentile(50), latency:percentile(99),
    errors.connect + errors.read + errors.write + errors.timeout,
    math.max(errors.status, worker:get("unexpected"))))
end
