// Exemptions and consent: search, add and revoke.

import { call } from '../../api.js';
import { changes } from '../../changes.js';
import { brandField } from '../../company.js';
import { date, phone } from '../../format.js';
import { may, recordedName } from '../../session.js';
import {
  badge,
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
import { BASES } from '../../words.js';
import { withStatus } from '../../exemption-status.js';

/** @param {Page} page */
export default function exemptions(page) {
  /** @type {Query} */
  let query = {};
  const found = page.task(async (signal, /** @type {string=} */ cursor = '') => {
    const result = await call('GET /api/v1/dnc/exemptions', { query: { ...query, cursor, limit: 50 }, signal });
    return { ...result, exemptions: await withStatus(result.exemptions, signal) };
  });
  const change = changes(page, () => found.refresh());
  found.refresh();

  const add = () =>
    change.ask(
      {
        title: 'Add an exemption',
        text: 'A purchase or an inquiry is an established business relationship (EBR). It is not consent to automated calls.',
        action: 'Add',
        fields: [
          field('Phone number', 'phone_number', { type: 'tel', required: true }),
          select('Basis', 'ground', Object.entries(BASES)),
          field('Date', 'since', { type: 'date', required: true }),
          field('Proof', 'proof', { hint: 'Order 4711, or a link' }),
          field("Consumer's name", 'consumer_name'),
          brandField('Only for this brand', 'All brands'),
          field('The purchase has an open contract', 'open_contract', { type: 'checkbox' }),
          field('The consent is for informational calls only', 'informational', { type: 'checkbox' }),
          nameField(),
        ],
      },
      async (fields) => {
        const { phone_number, ground, since, proof, consumer_name, brand } = fields;
        const json = {
          phone_number,
          ground,
          since,
          proof,
          consumer_name,
          brand: brand || undefined,
          open_contract: !!fields.open_contract,
          purpose: fields.informational ? 'informational' : undefined,
          granted_by: recordedName(fields),
        };
        const added = await call('POST /api/v1/dnc/exemptions', { json, idempotent: true });
        return `Recorded the exemption for ${phone(added.phone_number)}.`;
      },
    );

  /** @param {Api.Exemption} it */
  const revoke = ({ phone_number: number = '', exemption_id: id }) =>
    change.ask(
      {
        title: `Revoke the exemption for ${phone(number)}?`,
        text: 'DNC lists apply to the number again. If the person asked not to be called, add an opt-out instead.',
        action: 'Revoke',
        danger: true,
        fields: [field('Reason', 'reason', { required: true }), nameField()],
      },
      async (fields) => {
        const query = { exemption_ids: id, reason: fields.reason, revoked_by: recordedName(fields) };
        await call('DELETE /api/v1/dnc/exemptions/{phone}', { path: { phone: number }, query, idempotent: true });
        return `Revoked the exemption for ${phone(number)}.`;
      },
    );

  const nothing = () =>
    Object.values(query).some(Boolean)
      ? empty('No exemption matches', 'Try another search, or show the ended ones.')
      : empty(
          'No exemptions yet',
          'Without one, a customer who is on a DNC list is blocked.',
          link('Import your customers', '#/exemptions/import', { style: 'button' }),
        );

  const entries = (/** @type {NonNullable<typeof found.value>} */ { exemptions, cursor }) => [
    table(
      'Exemptions',
      exemptions,
      {
        Number: (it) => [html`<b>${phone(it.phone_number)}</b>`, hint(it.consumer_name)],
        Basis: (it) => [
          BASES[it.ground ?? ''] ?? it.ground,
          hint([
            date(it.since),
            it.brand && `, for ${it.brand}`,
            it.open_contract ? ', open contract' : '',
            it.purpose && ` (${it.purpose})`,
          ]),
        ],
        Status: ({ status }) => [badge(status.tone, status.label), hint(status.detail)],
        Source: (it) => [it.proof || it.source, hint(`by ${it.granted_by}`)],
        Actions: (it) =>
          !it.removal && may('dnc:write') ? button('Revoke', () => revoke(it), phone(it.phone_number)) : '',
      },
      cursor ? hint('No match on this page.') : nothing(),
    ),
    exemptions.length
      ? hint('The status is for the National DNC list. Some states allow a shorter period, or none.')
      : '',
    cursor ? row(button('Next page', () => found.refresh(cursor))) : '',
  ];

  /** @param {Fields} fields */
  function search(fields) {
    query = fields;
    found.run();
  }
  const searchForm = form(
    search,
    field('Search for a number', 'number', { type: 'tel', hint: 'all' }),
    select('Show', 'ended', [
      ['', 'On record'],
      ['true', 'Revoked or ended'],
    ]),
    html`<button>Search</button>`,
  );
  return () =>
    cardWith(
      'Exemptions',
      may('dnc:write') ? primary('Add an exemption', add) : '',
      searchForm,
      change.view(),
      shown(found, entries),
    );
}
