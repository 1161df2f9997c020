// API keys: create, rotate and revoke.

import { call } from '../api.js';
import { changes } from '../changes.js';
import { count, DAY_MS, time } from '../format.js';
import { may, session } from '../session.js';
import {
  badge,
  button,
  cardWith,
  empty,
  field,
  hint,
  html,
  note,
  primary,
  row,
  select,
  shown,
  snippet,
  table,
} from '../ui.js';
import { ROLES } from '../words.js';

/** @type {Record<string, [Tone, string]>} */
const STATES = { live: ['good', 'Active'], ended: ['', 'Expired'], revoked: ['', 'Revoked'] };
const DAY_S = DAY_MS / 1000;

/** @param {Page} page */
export default function keys(page) {
  const all = page.load((signal) => call('GET /api/v1/dnc/keys', { signal }));
  const change = changes(page, () => all.refresh());

  const secret = (/** @type {Api.CreatedKey} */ { key, secret, notes }) => [
    html`<b>Copy the key now. It will not be shown again.</b>`,
    snippet(`The key for ${key?.name}`, secret),
    notes?.map(hint),
    row(button('Hide', change.clear)),
  ];

  const create = () =>
    change.ask(
      {
        title: 'Create an API key',
        text: "Give each person and system its own key: their changes are recorded under the key's name.",
        action: 'Create key',
        fields: [
          field('Key name', 'name', { required: true, hint: 'maria.lopez' }),
          field('Expires in (days)', 'days', { type: 'number', hint: 'never' }),
          select(
            'Role',
            'role',
            Object.entries(ROLES).map(([role, it]) => [role, `${it.name}: ${it.about}`]),
          ),
          field('Numbers per second', 'rate', { type: 'number', hint: 'no limit' }),
          may('cluster-wide')
            ? field('For all tenants, and for loading shared lists', 'whole', { type: 'checkbox' })
            : '',
        ],
      },
      ({ name, role, days, rate, whole }) => {
        const json = {
          name: name.toLowerCase().replace(/\s+/g, '.'),
          role,
          expires_in: Number(days) * DAY_S,
          numbers_per_s: Number(rate),
          whole_cluster: !!whole,
        };
        return call('POST /api/v1/dnc/keys', { json, seconds: 40 }).then(secret);
      },
    );

  /** @param {Api.ApiKey} key */
  const rotate = ({ id, name, expires_at: end }) =>
    change.ask(
      {
        title: `Rotate the key for ${name}?`,
        text: 'This creates a new key. The old key expires within 24 hours.',
        action: 'Rotate',
        fields: field('New key expires in (days)', 'days', {
          type: 'number',
          hint: end ? '' : 'never',
          required: !!end,
        }),
      },
      ({ days }) =>
        call('POST /api/v1/dnc/keys/{id}/rotate', {
          path: { id },
          json: { expires_in: Number(days) * DAY_S },
          seconds: 40,
        }).then(secret),
    );

  /** @param {Api.ApiKey} key */
  const revoke = ({ id, name }) =>
    change.ask(
      {
        title: `Revoke the key for ${name}?`,
        text: 'It stops working immediately. This cannot be undone.',
        action: 'Revoke',
        danger: true,
      },
      () =>
        call('DELETE /api/v1/dnc/keys/{id}', { path: { id }, seconds: 40 }).then(() => `Revoked the key for ${name}.`),
    );

  const list = (/** @type {Api.Keys} */ { keys }) =>
    table(
      'Keys',
      keys,
      {
        Name: (it) => [
          html`<b>${it.name}</b>`,
          hint(html`<code>${it.id}</code>`),
          hint(it.created_by && `Created by ${it.created_by}`),
        ],
        Role: (it) => [
          ROLES[it.role]?.name ?? it.role,
          hint(it.numbers_per_s ? `${count(it.numbers_per_s)} numbers per second` : ''),
        ],
        Tenant: (it) => it.tenant || 'All tenants',
        Status: (it) => badge(...STATES[it.state]),
        Expires: (it) => (it.revoked_at || it.expires_at ? time(it.revoked_at || it.expires_at) : 'Never'),
        Actions: (it) =>
          it.state === 'live'
            ? row(
                button('Rotate', () => rotate(it), it.name),
                button('Revoke', () => revoke(it), it.name),
              )
            : '',
      },
      empty('No API keys yet', 'Create one for your dialer, with the role Agent.'),
    );
  return () => [
    session.info?.authentication_required
      ? ''
      : note(
          'warn',
          'This server does not require keys yet: anyone who can reach it has full access. Ask the person who runs dnc to require them.',
        ),
    cardWith('Keys', primary('Create a key', create), change.view(), shown(all, list)),
  ];
}
