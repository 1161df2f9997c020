// Tenants: create, subscribe to lists, suspend, resume and close.

import { explained, notesOf } from '../advice.js';
import { call } from '../api.js';
import { changes } from '../changes.js';
import { download } from '../files.js';
import { listed, some, split } from '../format.js';
import { isAdmin } from '../session.js';
import { badge, button, cardWith, field, hint, html, note, primary, row, shown, table } from '../ui.js';
import { listName } from '../words.js';

const MAX_NOTES = 5;

/** @param {Api.Areas | undefined} areas */
const areasText = (areas) => (Array.isArray(areas) ? areas.join(', ') : (areas ?? ''));

/** @param {Page} page */
export default function tenants(page) {
  const all = page.load(async (signal) => {
    const [{ tenants }, { registries }] = await Promise.all([
      call('GET /api/v1/dnc/tenants', { signal }),
      call('GET /api/v1/dnc/registries', { signal }),
    ]);
    const shared = registries.filter((it) => !it.owner && it.type !== 'internal' && it.state !== 'retired');
    return { tenants, lists: shared.map((it) => ({ ...it, registry: it.name })) };
  });
  const change = changes(page, () => {
    all.refresh();
    dispatchEvent(new Event('tenants-changed'));
  });
  const lists = () => all.value?.lists ?? [];

  const ABOUT =
    'For each list, enter “all”, or the area codes that the company has paid for. Leave a list empty if it may not use it.';
  /** @param {Api.Holds} holds */
  const subscriptions = (holds) =>
    lists().map((it) =>
      field(listName(it), `list ${it.registry}`, {
        value: holds === 'everything' ? 'all' : areasText(holds[it.registry]),
        hint: 'not subscribed',
      }),
    );
  /** @param {Fields} fields */
  const holdsOf = (fields) =>
    Object.fromEntries(
      lists()
        .map(({ registry }) => [registry, fields[`list ${registry}`]])
        .filter(([, text]) => text)
        .map(([registry, text]) => [registry, text.toLowerCase() === 'all' ? 'all' : split(text)]),
    );
  const EVERYTHING = 'Use all lists, including future ones';

  const create = () =>
    change.ask(
      {
        title: 'Create a tenant',
        text: ABOUT,
        action: 'Create tenant',
        fields: [
          field('Tenant name', 'name', { required: true, hint: 'acme' }),
          subscriptions({}),
          field(EVERYTHING, 'everything', { type: 'checkbox' }),
        ],
      },
      async (fields) => {
        const json = {
          name: fields.name.toLowerCase().replace(/\s+/g, '-'),
          holds: fields.everything ? 'everything' : holdsOf(fields),
        };
        await call('POST /api/v1/dnc/tenants', { json, seconds: 40 });
        return `Created tenant ${json.name}. Choose it in the sidebar to set it up.`;
      },
    );

  /** @param {Api.Tenant} tenant */
  const subscribe = ({ name, holds, edition }) =>
    change.ask(
      {
        title: `Lists of ${name}`,
        text: ABOUT,
        action: 'Save',
        fields: [subscriptions(holds), field(`${EVERYTHING}, instead`, 'everything', { type: 'checkbox' })],
      },
      async (fields) => {
        const chosen = holdsOf(fields);
        const isUnchanged = holds === 'everything' && lists().every((it) => chosen[it.registry] === 'all');
        const json = { edition, holds: fields.everything || isUnchanged ? 'everything' : chosen };
        await call('PATCH /api/v1/dnc/tenants/{name}', { path: { name }, json, seconds: 40 });
        return `Saved the lists of ${name}.`;
      },
    );

  /** @param {string} name @param {string} reason empty to resume */
  const setSuspended = (name, reason) =>
    call('PATCH /api/v1/dnc/settings', { tenant: name, json: { suspended: reason }, seconds: 40 }).then(
      () => `${name} is ${reason ? 'suspended' : 'active'}.`,
    );
  /** @param {string} name */
  const suspend = (name) =>
    change.ask(
      {
        title: `Suspend ${name}?`,
        text: 'Its checks are rejected until you resume it. It can still record opt-outs.',
        action: 'Suspend',
        danger: true,
        fields: field('Reason', 'reason', { required: true }),
      },
      ({ reason }) => setSuspended(name, reason),
    );

  /** @param {string} name */
  async function exportAll(name) {
    await download(`${name}-opt-outs.csv`, 'GET /api/v1/dnc/suppression/export', { tenant: name });
    await download(`${name}-audit.csv`, 'GET /api/v1/dnc/audit/export', { tenant: name, seconds: 3600 });
    return `Saved the opt-outs and the audit records of ${name}.`;
  }
  /** @param {string} name */
  const close = (name) =>
    change.ask(
      {
        title: `Close ${name}?`,
        text: 'Its keys, people and webhooks end immediately, and cannot be brought back. Its opt-outs and audit records stay.',
        action: 'Close',
        danger: true,
        fields: field('Download its opt-outs and audit records', 'exports', { type: 'checkbox', checked: true }),
      },
      async ({ exports }) => {
        await call('POST /api/v1/dnc/tenants/{name}/close', { path: { name }, json: {}, seconds: 40 });
        return `${name} is closed. ${exports ? await exportAll(name).catch(() => 'Its download failed. Select Export to try again.') : ''}`;
      },
    );

  /** @param {Api.Tenant} tenant */
  const state = ({ closed, suspended }) => {
    if (closed) return badge('', 'Closed');
    return suspended ? [badge('bad', 'Suspended'), hint(suspended)] : badge('good', 'Active');
  };
  /** @param {Api.Tenant[]} tenants */
  function notes(tenants) {
    const all = tenants.filter((it) => !it.closed).flatMap(notesOf);
    const more = all.length > MAX_NOTES && `And ${some(all.length - MAX_NOTES, 'more note')}.`;
    return [all.slice(0, MAX_NOTES).map((it) => note(it.level === 'info' ? '' : 'warn', explained(it))), hint(more)];
  }

  /** @param {Api.Holds} holds */
  const subscribed = (holds) =>
    holds === 'everything'
      ? 'All lists'
      : Object.entries(holds).map(([registry, areas]) => {
          const name = listName(lists().find((it) => it.registry === registry) ?? { registry });
          return html`<p>${name}: ${Array.isArray(areas) ? listed(areas, 6) : 'all area codes'}</p>`;
        });

  const list = (/** @type {NonNullable<typeof all.value>} */ { tenants }) => [
    table('Tenants', tenants, {
      Name: (it) => html`<b>${it.name}</b>`,
      'Subscribed to': ({ holds }) => (Object.keys(holds).length ? subscribed(holds) : 'No list'),
      Status: state,
      Actions: (it) =>
        row(
          button('Lists', () => subscribe(it), `of ${it.name}`),
          it.suspended
            ? button('Resume', () => change.run(() => setSuspended(it.name, '')), it.name)
            : button('Suspend', () => suspend(it.name), it.name),
          isAdmin() && it.closed ? button('Export', () => change.run(() => exportAll(it.name)), it.name) : '',
          isAdmin() && !it.closed && it.name !== 'default' ? button('Close', () => close(it.name), it.name) : '',
        ),
    }),
    notes(tenants),
  ];
  return () => cardWith('Tenants', all.value && primary('Create a tenant', create), change.view(), shown(all, list));
}
