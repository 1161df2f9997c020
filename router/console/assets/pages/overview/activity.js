// Checks, blocks and opt-outs, by the hours and days of the viewer's time zone.

import { svg } from '/console/vendor/lit-html.js';

import { plot, scaleTop } from '../../bars.js';
import { count, formatted } from '../../format.js';
import { cardWith, folded, hint, html, shown, table } from '../../ui.js';

/** @typedef {{ label: string, checks: number, blocked: number, optOuts: number }} Bucket */

const DAYS = 14;
/** @type {['checks' | 'blocked' | 'optOuts', string][]} */
const FIGURES = [
  ['checks', 'Numbers checked'],
  ['blocked', 'Blocked'],
  ['optOuts', 'New opt-outs'],
];

/** The hours of today, or the last days. @param {Api.HourCounts[]} hours @param {boolean} isToday @param {Date} now */
export function buckets(hours, isToday, now) {
  const [year, month, day] = [now.getFullYear(), now.getMonth(), now.getDate()];
  const start = (/** @type {number} */ at) =>
    isToday ? new Date(year, month, day, at) : new Date(year, month, day + at + 1 - DAYS);
  return Array.from({ length: isToday ? 24 : DAYS }, (_, at) => {
    const within = hours.filter((it) => new Date(it.starts_at) >= start(at) && new Date(it.starts_at) < start(at + 1));
    const sum = (/** @type {(hour: Api.HourCounts) => number} */ of) => within.reduce((sum, it) => sum + of(it), 0);
    return {
      label: formatted(start(at), isToday ? { hour: 'numeric' } : { month: 'short', day: 'numeric' }),
      checks: sum((it) => it.clear + it.listed + it.unknown),
      blocked: sum((it) => it.listed + it.unknown),
      optOuts: sum((it) => it.opt_outs),
    };
  });
}

/** @param {Bucket[]} all @param {typeof FIGURES[0]} figure */
function chart(all, [key, name]) {
  const [total, most] = [all.reduce((sum, it) => sum + it[key], 0), scaleTop(all.map((it) => it[key]))];
  const bar = (/** @type {Bucket} */ it, /** @type {number} */ at) => {
    const height = it[key] ? Math.max(2, (100 * it[key]) / most) : 0;
    return svg`<rect x=${at + 0.12} width="0.76" y=${100 - height} height=${height}>
      <title>${it.label}: ${count(it[key])}</title></rect>`;
  };
  const labels = [0, all.length / 2, -1].map((at) => all.at(at)?.label);
  return html`<figure class="bars info"><figcaption>${name}<b>${count(total)}</b></figcaption>
    ${plot(most, all.map(bar), labels)}</figure>`;
}

/** @param {Page} page @param {Shown<Api.Activity>} task */
export default function activity(page, task) {
  let isToday = false;
  const choice = (/** @type {string} */ text, /** @type {boolean} */ today) =>
    html`<button type="button" aria-pressed=${isToday === today} @click=${() => [(isToday = today), page.draw()]}>${text}</button>`;

  /** @param {Api.Activity} it */
  function view({ hours }) {
    const all = buckets(hours, isToday, new Date());
    const cells = FIGURES.map(([key, name]) => [name, (/** @type {Bucket} */ it) => count(it[key])]);
    return [
      html`<div class="charts">${FIGURES.map((figure) => chart(all, figure))}</div>`,
      folded(
        'Show as a table',
        table('Activity', all, { [isToday ? 'Hour' : 'Day']: (it) => it.label, ...Object.fromEntries(cells) }),
        hint('Numbers checked include the daily checks of the lead lists in use.'),
      ),
    ];
  }
  return () =>
    cardWith(
      isToday ? 'Today' : `Last ${DAYS} days`,
      html`<div class="switch">${choice('Today', true)}${choice(`${DAYS} days`, false)}</div>`,
      shown(task, view),
    );
}
