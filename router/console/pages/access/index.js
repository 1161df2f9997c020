// Keys and tenants.

import { call } from '../../api.js';
import { count, DAY_MS, time } from '../../format.js';
import {
  badge,
  button,
  card,
  confirmed,
  field,
  form,
  hint,
  html,
  outcome,
  row,
  select,
  shown,
  submit,
  table,
} from '../../ui.js';
import tenants from './tenants.js';

const ROLES = ['telephony', 'reader', 'compliance', 'security', 'operator', 'admin'];
/** @type {Record<string, string>} */
const STATES = { live: 'active', ended: 'expired' };
const DAY_S = DAY_MS / 1000;

/** @param {Page} page */
export default function access(page) {
  const keys = page.task((signal) => call('GET /api/v1/dnc/keys', { signal }));
  const change = page.task((_, /** @type {() => Promise<unknown>} */ work) => work().finally(() => keys.refresh()));
  keys.run();

  const secret = (/** @type {Api.CreatedKey} */ { key, secret }) => [
    html`<p>New key for <b>${key?.name}</b>. Copy it now: it will not be shown again.</p><p><code class="secret">${secret}</code></p>`,
    button('Hide', () => change.clear()),
  ];

  /** @type {Send} */
  function create({ name, role, days, rate, whole }, element) {
    const json = { name, role, expires_in: Number(days) * DAY_S, numbers_per_s: Number(rate), whole_cluster: !!whole };
    change.once(async () => {
      const made = await call('POST /api/v1/dnc/keys', { json });
      element.reset();
      return secret(made);
    });
  }

  /** @param {Api.ApiKey} key */
  async function rotate({ id, name, expires_at: end }) {
    const days = field('New key expires in (days)', 'days', {
      type: 'number',
      hint: end ? '' : 'never',
      required: !!end,
    });
    const fields = await confirmed(
      `Rotate the key for ${name}?`,
      'This creates a new key. The old key expires within 24 hours.',
      'Rotate',
      days,
    );
    if (!fields) return;
    const json = { expires_in: Number(fields.days) * DAY_S };
    change.once(() => call('POST /api/v1/dnc/keys/{id}/rotate', { path: { id }, json }).then(secret));
  }

  /** @param {Api.ApiKey} key */
  async function revoke({ id, name }) {
    if (
      !(await confirmed(`Revoke the key for ${name}?`, `Key ${id} will stop working. This cannot be undone.`, 'Revoke'))
    )
      return;
    change.once(() =>
      call('DELETE /api/v1/dnc/keys/{id}', { path: { id } }).then(() => `Revoked the key for ${name}.`),
    );
  }

  const creating = form(
    create,
    field('Key name', 'name', { required: true }),
    select('Role', 'role', ROLES),
    field('Expires in (days)', 'days', { type: 'number', hint: 'never' }),
    field('Numbers per second', 'rate', { type: 'number', hint: 'no limit' }),
    field('Cluster-wide', 'whole', { type: 'checkbox' }),
    submit('Create key'),
  );
  const list = (/** @type {Api.Keys} */ { keys }) => [
    table('Keys', keys, {
      Name: (it) => [it.name, hint(html`<code>${it.id}</code>`)],
      Role: (it) => it.role,
      Tenant: (it) => it.tenant || 'cluster-wide',
      State: (it) => badge(it.state === 'live' ? 'info' : '', STATES[it.state] ?? it.state),
      Expires: (it) => time(it.revoked_at || it.expires_at),
      'Numbers per second': (it) => (it.numbers_per_s ? count(it.numbers_per_s) : 'no limit'),
      Actions: (it) =>
        it.state === 'live'
          ? row(
              button('Rotate', () => rotate(it), it.name),
              button('Revoke', () => revoke(it), it.name),
            )
          : '',
    }),
    creating,
  ];
  const others = tenants(page);
  return () => [card('API keys', shown(keys, list), outcome(change)), card('Tenants', others())];
}
