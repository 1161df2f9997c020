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
    return `The tenant ${name} is there.`;
  });

  const list = (/** @type {Api.Tenants} */ { tenants }) => [
    table('Tenants', tenants, {
      Name: (it) => it.name,
      'Is answered from': ({ holds }) =>
        holds === 'everything' ? 'all shared registries' : pairs(holds) || 'no shared registry',
      'Must be covered by': ({ requires }) =>
        [requires.federal && 'a federal registry', pairs(requires.registries)].filter(Boolean).join(' · ') || 'nothing',
    }),
    tenants.flatMap((it) => it.notes ?? []).map((text) => note('warn', text)),
    form(
      (fields) => creating.once(fields),
      field('Name of a new tenant', 'name', { required: true }),
      field('Registries that it holds', 'registries', { hint: 'all' }),
      submit('Create tenant'),
    ),
  ];
  return () => [shown(all, list), outcome(creating)];
}
