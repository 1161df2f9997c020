// The internal DNC list: search, add, remove, undo and export.

import { notesOf } from '../../advice.js';
import { call } from '../../api.js';
import { changes } from '../../changes.js';
import { brandField } from '../../company.js';
import { download } from '../../files.js';
import { date, dateOfTime, day, phone, time } from '../../format.js';
import { noteOf } from '../../notes.js';
import { may, recordedName } from '../../session.js';
import {
  button,
  cardWith,
  empty,
  field,
  form,
  hint,
  html,
  link,
  nameField,
  primary,
  row,
  select,
  shown,
  table,
} from '../../ui.js';
import { undoOptOut } from '../../undo.js';

/** @param {Page} page */
export default function optOuts(page) {
  /** @type {Query} */
  let query = {};
  const found = page.task((signal, /** @type {string=} */ cursor = '') =>
    call('GET /api/v1/dnc/suppression', { query: { ...query, cursor, limit: 50, newest_first: true }, signal }),
  );
  const change = changes(page, () => found.refresh());
  found.refresh();

  /** @param {Fields} fields */
  function search({ by, text }) {
    query = by === 'removed' ? { removed: true } : { [by]: by === 'prefix' ? text.replace(/[^+\d]/g, '') : text };
    found.run();
  }

  const add = () =>
    change.ask(
      {
        title: 'Add a number',
        text: 'It is blocked immediately.',
        action: 'Add',
        fields: [
          field('Phone number', 'phone_number', { type: 'tel', required: true }),
          field('Reason', 'reason', { required: true, hint: 'Asked by email' }),
          select('Requested by', 'origin', [
            ['consumer', 'The consumer'],
            ['company', 'Our company'],
          ]),
          field('Request date, if earlier', 'requested_at', { type: 'date' }),
          brandField('Only for this brand', 'All brands'),
          nameField(),
        ],
      },
      async (fields) => {
        const { phone_number, reason, origin, requested_at: requested, brand } = fields;
        const scope = brand ? `brand ${brand}` : 'tenant';
        const json = {
          phone_number,
          reason,
          origin,
          scope,
          requested_at: requested || undefined,
          added_by: recordedName(fields),
          source: 'console',
        };
        const added = await call('POST /api/v1/dnc/suppression', { json, idempotent: true });
        const ended = added.exemptions_ended ? ' Its exemptions have ended.' : '';
        return [
          `${phone(added.phone_number)} is now on your internal DNC list.${ended}`,
          notesOf(added).map((it) => noteOf(it)),
        ];
      },
    );

  /** @param {Api.Suppression} entry */
  const remove = ({ phone_number: number = '', reason, registry, suppression_id: id }) =>
    change.ask(
      {
        title: `Remove the opt-out for ${phone(number)}?`,
        text: `This opt-out (${reason}) will no longer block calls. The removal is recorded. If the opt-out was a mistake, use Undo instead, which also restores the exemptions that it ended.`,
        action: 'Remove',
        danger: true,
        fields: [field('Reason for removal', 'reason', { required: true }), nameField()],
      },
      async (fields) => {
        const query = { reason: fields.reason, removed_by: recordedName(fields), registry, entry_ids: id };
        const options = { path: { phone: number }, query, idempotent: true };
        const { removed } = await call('DELETE /api/v1/dnc/suppression/{phone}', options);
        const done = removed ? `Removed the opt-out for ${phone(number)}.` : 'Nothing was removed.';
        return `${done} Other opt-outs and lists may still apply, so check before you call.`;
      },
    );

  /** @param {Api.Suppression} it */
  const undo = (it) => (may('dnc:write') ? button('Undo', () => undoOptOut(change, it), phone(it.phone_number)) : '');

  const exportAll = () => change.run(() => download(`opt-outs-${day()}.csv`, 'GET /api/v1/dnc/suppression/export', {}));

  const nothing = () =>
    Object.values(query).some(Boolean)
      ? empty(
          'No opt-out matches',
          'Other lists and rules may still block a number.',
          link('Look up a number', '#/lookup'),
        )
      : empty(
          'No opt-outs yet',
          'Agents add them from their screen. If you have a list from another system, import it before you call.',
          link('Import your list', '#/opt-outs/import', { style: 'button' }),
        );

  const entries = (/** @type {Api.Suppressions} */ { suppressions, cursor }) => [
    table(
      'Opt-outs',
      suppressions,
      {
        Number: (it) => [html`<b>${phone(it.phone_number)}</b>`, hint(it.consumer_name)],
        Reason: (it) => [
          it.reason,
          hint(it.notes),
          hint(`Requested by ${it.origin === 'company' ? 'our company' : 'the consumer'}`),
        ],
        'Applies to': (it) => [
          it.scope === 'tenant' ? 'All calls' : it.scope,
          it.expires_at && hint(`until ${date(it.expires_at)}`),
        ],
        Added: (it) => [
          time(it.added_at),
          hint(`by ${it.added_by}${it.requested_at ? `, requested ${dateOfTime(it.requested_at)}` : ''}`),
        ],
        [query.removed ? 'Removed' : 'Actions']: (it) =>
          it.removal
            ? [time(it.removal.removed_at), hint(`${it.removal.removed_by}: ${it.removal.reason}`), undo(it)]
            : may('dnc:write')
              ? row(
                  undo(it),
                  button('Remove', () => remove(it), phone(it.phone_number)),
                )
              : '',
      },
      cursor ? hint('No match on this page.') : nothing(),
    ),
    cursor ? row(button('Next page', () => found.refresh(cursor))) : '',
  ];

  const searchForm = form(
    search,
    select('Search by', 'by', [
      ['number', 'Phone number'],
      ['prefix', 'First digits'],
      ['reason', 'Reason'],
      ['added_by', 'Added by'],
      ['removed', 'All removed opt-outs'],
    ]),
    field('Search for', 'text', { hint: 'all' }),
    html`<button>Search</button>`,
  );
  const actions = [button('Export as CSV', exportAll), may('dnc:check') ? primary('Add a number', add) : ''];
  return () => cardWith('Opt-outs', actions, searchForm, change.view(), shown(found, entries));
}
