// Rates and the 99th percentile, from two readings of a router's /metrics.

/** @typedef {{ at: number, counters: Map<string, number> }} Reading */
/** @typedef {NonNullable<ReturnType<typeof between>>} Sample */

/** Checks by verdict and requests by the bound of their time, over all APIs. @param {string} text @param {number} at seconds */
export function readMetrics(text, at) {
  /** @type {Reading['counters']} */
  const counters = new Map();
  const lines = /^(?:dnc_checks_total{.*verdict="([a-z]+)|dnc_check_duration_seconds_bucket{.*le="([^"]+)).*} (\S+)$/gm;
  for (const [, verdict, bound, value] of text.matchAll(lines)) {
    counters.set(verdict ?? bound, (counters.get(verdict ?? bound) ?? 0) + Number(value));
  }
  return { at, counters };
}

/** As Prometheus estimates it: evenly spread within a bucket. @param {number[][]} buckets bound and count up to it, in order */
function p99(buckets) {
  const rank = 0.99 * (buckets.at(-1)?.[1] ?? 0);
  if (!rank) return null;
  const at = buckets.findIndex(([, count]) => count >= rank);
  const [[low, below], [high, upTo]] = [buckets[at - 1] ?? [0, 0], buckets[at]];
  return 1000 * (high === Infinity ? low : low + ((high - low) * (rank - below)) / (upTo - below));
}

/** Nothing if a counter went back, as when the router has started anew. @param {Reading} before @param {Reading} now */
export function between(before, now) {
  const seconds = now.at - before.at;
  const gains = new Map([...now.counters].map(([name, value]) => [name, value - (before.counters.get(name) ?? 0)]));
  if (seconds <= 0 || [...gains.values()].some((gain) => gain < 0)) return undefined;
  const [clear, listed, unknown] = ['clear', 'listed', 'unknown'].map((name) => (gains.get(name) ?? 0) / seconds);
  const buckets = [...gains]
    .map(([name, gain]) => [name === '+Inf' ? Infinity : Number(name), gain])
    .filter(([bound]) => bound > 0);
  return {
    at: now.at,
    all: clear + listed + unknown,
    clear,
    listed,
    unknown,
    p99: p99(buckets.sort((a, b) => a[0] - b[0])),
  };
}
