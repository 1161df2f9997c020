// The areas of a registry, as a grid.

import { count, DAY_MS, some } from '../../format.js';
import { badge, folded, hint, html, note, row, table } from '../../ui.js';

/** @type {Record<string, [Tone, string]>} */
const STATES = { covered: ['info', '✓'], expired: ['bad', '!'], 'not covered': ['', '–'] };

/** @param {Api.Registry} registry */
export function coverage(registry) {
  // Counted from what the router says of the oldest list: the browser's clock may be wrong.
  const earliest = Date.parse(registry.oldest_list_date ?? '') - (registry.stale_in_days ?? 0) * DAY_MS;
  const ages = !['partner', 'wireless'].includes(registry.type);
  const states = new Map(registry.uncovered?.map((area) => [area, 'not covered']));
  for (const it of registry.coverage)
    states.set(it.area, ages && Date.parse(it.list_date) < earliest ? 'expired' : 'covered');

  const legend = Object.entries(STATES).map(([state, [tone, sign]]) => {
    const many = [...states.values()].filter((it) => it === state).length;
    return many ? badge(tone, `${sign} ${many} ${state}`) : '';
  });
  const cells = [...states].sort().map(([area, state]) => {
    const [tone, sign] = STATES[state];
    return html`<li class=${tone} title=${state}>${area}<span role="img" aria-label=${state}>${sign}</span></li>`;
  });
  const files = table('Covered area codes', registry.coverage, {
    'Area code': (it) => it.area,
    'List date': (it) => it.list_date,
    Numbers: (it) => count(it.numbers),
    File: (it) => it.file,
  });
  return [
    registry.covers_everywhere
      ? hint(`The list dated ${registry.oldest_list_date} covers all of ${registry.jurisdiction || 'the world'}.`)
      : '',
    states.size ? [row(legend), html`<ul class="areas" tabindex="0" aria-label="Area codes">${cells}</ul>`] : '',
    registry.notes?.map((text) => note('warn', text)),
    registry.waivers.map((it) =>
      hint(`Waived: ${it.areas}${it.except?.length ? ` except ${it.except}` : ''} (${it.because})`),
    ),
    registry.coverage.length ? folded(`Dates and files for ${some(registry.coverage.length, 'area code')}`, files) : '',
  ];
}
