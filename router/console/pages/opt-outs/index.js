// Opt-outs: search, add and release.

import { call } from '../../api.js';
import { time } from '../../format.js';
import {
  button,
  card,
  columns,
  confirmed,
  field,
  form,
  hint,
  outcome,
  row,
  select,
  shown,
  submit,
  table,
} from '../../ui.js';
import reviews from './reviews.js';
import transfer from './transfer.js';

/** @param {Page} page */
export default function optOuts(page) {
  /** @type {Query} */
  let query = {};
  const found = page.task((signal, /** @type {string=} */ cursor = '') =>
    call('GET /api/v1/dnc/suppression', { query: { ...query, cursor, limit: 50 }, signal }),
  );
  const refresh = () => found.refresh();
  refresh();

  /** @param {Fields} fields */
  function search({ by, text }) {
    query = by === 'removed' ? { removed: true } : { [by]: text };
    found.run();
  }

  const adding = page.task(async (_, /** @type {Fields} */ fields, /** @type {HTMLFormElement} */ element) => {
    const json = {
      ...fields,
      requested_at: fields.requested_at || undefined,
      scope: fields.scope || 'tenant',
      source: 'console',
    };
    const added = await call('POST /api/v1/dnc/suppression', { json, idempotent: true }).finally(refresh);
    element.reset();
    return `${added.phone_number} is now on your internal DNC list. Exemptions revoked: ${added.exemptions_ended}.`;
  });

  const releasing = page.task(async (_, /** @type {Api.Suppression} */ entry, /** @type {Fields} */ fields) => {
    const options = {
      path: { phone: entry.phone_number ?? '' },
      query: { ...fields, registry: entry.registry, entry_ids: entry.suppression_id },
      idempotent: true,
    };
    const { removed } = await call('DELETE /api/v1/dnc/suppression/{phone}', options).finally(refresh);
    const done = removed ? `Removed the opt-out for ${entry.phone_number}.` : 'Nothing was removed.';
    return `${done} Other opt-outs and lists may still apply, so check before you call.`;
  });

  /** @param {Api.Suppression} entry */
  async function release(entry) {
    const fields = await confirmed(
      `Remove the opt-out for ${entry.phone_number}?`,
      `This opt-out (${entry.reason}) will no longer block calls. The removal is recorded.`,
      'Remove',
      field('Reason for removal', 'reason', { required: true }),
      field('Removed by', 'removed_by', { required: true }),
    );
    if (fields) releasing.once(entry, fields);
  }

  const entries = (/** @type {Api.Suppressions} */ { suppressions, cursor }) => [
    table(cursor ? 'Opt-outs on this page' : 'Opt-outs', suppressions, {
      Number: (it) => it.phone_number,
      Reason: (it) => [it.reason, hint(`requested by ${it.origin}, applies to ${it.scope}`)],
      Added: (it) => [
        time(it.added_at),
        hint(`by ${it.added_by}${it.requested_at ? `, requested ${it.requested_at.slice(0, 10)}` : ''}`),
      ],
      Expires: (it) => it.expires_at?.slice(0, 10) || 'never',
      Removal: (it) =>
        it.removal
          ? [time(it.removal.removed_at), hint(`${it.removal.removed_by}: ${it.removal.reason}`)]
          : button('Remove', () => release(it), it.phone_number),
    }),
    suppressions.length ? '' : hint('Other lists and rules may still apply, so check before you call.'),
    cursor ? row(button('Next page', () => found.refresh(cursor))) : '',
  ];

  const searchForm = form(
    search,
    select('Search by', 'by', [
      ['number', 'number'],
      ['prefix', 'first digits'],
      'reason',
      ['added_by', 'added by'],
      ['removed', 'all removed opt-outs'],
    ]),
    field('Search for', 'text', { hint: 'all' }),
    submit('Search'),
  );
  const addForm = form(
    (fields, element) => adding.once(fields, element),
    field('Phone number', 'phone_number', { type: 'tel', required: true }),
    field('Reason', 'reason', { required: true }),
    field('Added by', 'added_by', { required: true }),
    select('Requested by', 'origin', [
      ['consumer', 'the consumer'],
      ['company', 'the company'],
    ]),
    field('Request date, if earlier', 'requested_at', { type: 'date' }),
    field('Applies to', 'scope', { hint: 'tenant, or brand NAME' }),
    submit('Add'),
  );
  const files = transfer(page, refresh);
  const replies = reviews(page, refresh);
  return () => [
    replies(),
    card('Search', searchForm, outcome(releasing), shown(found, entries)),
    columns(card('Add an opt-out', addForm, outcome(adding)), card('Import and export', files())),
  ];
}
