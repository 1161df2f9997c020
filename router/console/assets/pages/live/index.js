// Live: what this router answers, and events as they happen.

import { request } from '../../api.js';
import { count } from '../../format.js';
import { may } from '../../session.js';
import { card, columns, folded, hint, shown, table, tiles } from '../../ui.js';
import { chart, clock } from './chart.js';
import events from './events.js';
import { between, readMetrics } from './metrics.js';

const KEPT = 150;

/** @param {Page} page */
export default function live(page) {
  const rates = chart(page, 'Checks per second, by verdict. The values are in the table below.', {
    CLEAR: 'info',
    LISTED: 'bad',
    UNKNOWN: 'warn',
  });
  const times = chart(page, 'p99 latency. The values are in the table below.', { p99: 'info' });
  /** @type {import('./metrics.js').Sample[]} */
  let samples = [];
  /** @type {import('./metrics.js').Reading | undefined} */
  let before;

  const metrics = page.poll(2, async (signal) => {
    const now = readMetrics(await request('GET /metrics', { signal }, (answer) => answer.text()), Date.now() / 1000);
    const sample = before && between(before, now);
    before = now;
    if (sample) samples = [...samples.slice(1 - KEPT), sample];
    const at = samples.map((it) => it.at);
    rates.plot.setData([
      at,
      samples.map((it) => it.clear),
      samples.map((it) => it.listed),
      samples.map((it) => it.unknown),
    ]);
    times.plot.setData([at, samples.map((it) => it.p99)]);
    return { sample };
  });

  /** @type {Record<string, (sample?: typeof samples[0]) => string>} */
  const figures = {
    'Checks per second': (it) => count(it?.all),
    'CLEAR per second': (it) => count(it?.clear),
    'LISTED per second': (it) => count(it?.listed),
    'UNKNOWN per second': (it) => count(it?.unknown),
    'p99 latency (ms)': (it) => count(it?.p99),
  };
  const feed = may('dnc:stream') ? events(page) : undefined;
  return () => [
    shown(metrics, ({ sample }) => [
      hint('These figures are for the server that sent this page, across all tenants.'),
      tiles(Object.fromEntries(Object.entries(figures).map(([name, figure]) => [name, figure(sample)]))),
      columns(card('Checks per second', rates.element), card('p99 request latency (ms)', times.element)),
      folded(
        'Chart data as a table',
        table('Samples', [...samples].reverse(), { Time: (it) => clock(it.at), ...figures }),
      ),
    ]),
    feed && card('Events', feed()),
  ];
}
