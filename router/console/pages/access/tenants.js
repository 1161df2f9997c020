import { call } from '../../api.js';
import { pairs } from '../../format.js';
import { field, form, note, outcome, shown, submit, table } from '../../ui.js';

/** @param {Page} page */
export default function tenants(page) {
  const all = page.task((signal) => call('GET /api/v1/dnc/tenants', { signal }));
  all.run();

  const creating = page.task(async (_, /** @type {Fields} */ { name, registries }) => {
    const held = registries.split(/[\s,]+/).filter(Boolean);
    const holds = held.length ? Object.fromEntries(held.map((registry) => [registry, 'all'])) : 'everything';
    await call('POST /api/v1/dnc/tenants', { json: { name, holds } });
    all.refresh();
    dispatchEvent(new Event('tenants-changed'));
    return `Created tenant ${name}.`;
  });

  const list = (/** @type {Api.Tenants} */ { tenants }) => [
    table('Tenants', tenants, {
      Name: (it) => it.name,
      'Subscribed to': ({ holds }) =>
        holds === 'everything' ? 'all shared registries' : pairs(holds) || 'no shared registry',
      'Required coverage': ({ requires }) =>
        [requires.federal && 'a federal registry', pairs(requires.registries)].filter(Boolean).join(' · ') || 'none',
    }),
    tenants.flatMap((it) => it.notes ?? []).map((text) => note('warn', text)),
    form(
      (fields) => creating.once(fields),
      field('Tenant name', 'name', { required: true }),
      field('Subscribe to registries', 'registries', { hint: 'all' }),
      submit('Create tenant'),
    ),
  ];
  return () => [shown(all, list), outcome(creating)];
}
