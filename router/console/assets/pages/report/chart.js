// The report's calls by day, with a mark above each day that has a violation.

import { svg } from '/console/vendor/lit-html.js';

import { plot, scaleTop } from '../../bars.js';
import { count, date, DAY_MS, some } from '../../format.js';
import { cardWith, folded, html, table } from '../../ui.js';

/** The bars of a shorter period are no wider than those of this many days. */
const MIN_DAYS = 14;

/** Every day of the period, including those without calls. @param {Api.CallDay[]} days @param {Api.Period} period */
function everyDay(days, period) {
  const byDate = new Map(days.map((it) => [it.date, it]));
  return Array.from({ length: period.days }, (_, at) => {
    const date = new Date(Date.parse(period.start_date) + at * DAY_MS).toISOString().slice(0, 10);
    return byDate.get(date) ?? { date, calls: 0, violations: 0, undetermined: 0 };
  });
}

/** @param {Api.CallDay[]} days @param {Api.Period} period */
export function callsByDay(days, period) {
  if (!days.length) return '';
  const all = everyDay(days, period);
  const most = Math.max(1, ...days.map((it) => it.calls));
  const top = scaleTop([most]);
  const slot = all.length / Math.max(all.length, MIN_DAYS);
  const bar = (/** @type {Api.CallDay} */ it, /** @type {number} */ at) => {
    const height = it.calls ? Math.max(2, (100 * it.calls) / top) : 0;
    const [x, width] = [at + 0.5 - 0.38 * slot, 0.76 * slot];
    return svg`<g><title>${date(it.date)}: ${some(it.calls, 'call')}, ${some(it.violations, 'violation')}</title>
      <rect x=${x} width=${width} y=${100 - height} height=${height} />
      ${it.violations ? svg`<path class="mark" d="M${x} ${85 - height}h${width}l${-width / 2} 11z" />` : ''}</g>`;
  };
  const marked = days.filter((it) => it.violations).length;
  const summary = `Up to ${some(most, 'call')} a day. ${some(marked, 'day')} with a violation.`;
  const ends = [...new Set([period.start_date, period.end_date])];
  return cardWith(
    'Calls by day',
    marked ? html`<span class="hint"><span class="key" aria-hidden="true">▼</span> Day with a violation</span>` : '',
    html`<figure class="bars days info"><figcaption>${summary}</figcaption>
      ${plot(top, all.map(bar), ends.map(date))}</figure>`,
    folded(
      'Show as a table',
      table('Calls by day', days, {
        Day: (it) => date(it.date),
        Calls: (it) => count(it.calls),
        Violations: (it) => count(it.violations),
        Undetermined: (it) => count(it.undetermined),
      }),
    ),
  );
}
