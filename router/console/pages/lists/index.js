// Lists: all registries with their ages, and one of them in full.

import { call } from '../../api.js';
import { count, some } from '../../format.js';
import { badge, card, html, shown, table } from '../../ui.js';
import registry from './registry.js';

/** @param {Api.Registry} it */
function age({ stale_in_days: left, max_age_days: limit, type }) {
  if (typeof left !== 'number') return badge('warn', 'no list');
  const days = limit - left;
  if (type === 'partner' || type === 'wireless') return `${some(days, 'day')}, no limit`;
  const tone = left < 0 ? 'bad' : left <= limit / 4 ? 'warn' : 'info';
  const remark = { bad: 'expired', warn: `${some(left, 'day')} left`, info: '' }[tone];
  return html`<progress class=${tone} max=${limit} value=${days} aria-hidden="true"></progress>
    ${days} of ${some(limit, 'day')} ${remark && badge(tone, remark)}`;
}

/** @param {Page} page */
export default function lists(page) {
  let chosen = '';
  const all = page.poll(5, async (signal) => {
    const { registries } = await call('GET /api/v1/dnc/registries', { signal });
    const found = registries.filter((it) => it.type !== 'internal' && it.state !== 'retired');
    if (!chosen && found.length) choose(found[0].name);
    return found;
  });
  const one = registry(page, () => all.refresh());

  /** @param {string} name */
  function choose(name) {
    chosen = name;
    one.open(name);
  }

  const overview = (/** @type {Api.Registry[]} */ registries) =>
    table('Registries', registries, {
      Registry: ({ name }) =>
        html`<button aria-pressed=${name === chosen} @click=${() => choose(name)}>${name}</button>`,
      Type: (it) => `${it.type} ${it.jurisdiction}`,
      State: (it) => badge(it.state === 'error' ? 'bad' : it.state === 'inactive' ? 'warn' : '', it.state),
      Version: (it) => it.active_version ?? '–',
      Numbers: (it) => count(it.numbers),
      'Age of the oldest list': age,
    });
  return () => [card('Registries', shown(all, overview)), chosen && one.view()];
}
