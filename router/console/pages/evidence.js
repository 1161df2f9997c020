// Evidence: the history of a number, a printable page about it, and the proof of each record.

import { call } from '../api.js';
import { download, save } from '../files.js';
import { date, day, phone, some, time, words, ZONE } from '../format.js';
import { TIME_ZONES } from '../places.js';
import { takeHandover } from '../session.js';
import {
  button,
  card,
  empty,
  field,
  folded,
  form,
  hint,
  html,
  note,
  outcome,
  primary,
  row,
  select,
  snippet,
  submit,
  table,
} from '../ui.js';
import { BASES, listName, reasonText, sentence } from '../words.js';
import { auditStatus, auditWarnings } from './audit.js';

/** A verdict here is from the past, so it has no color. @param {Api.AuditRecord} it */
const eventOf = (it) => (it.verdict ? `Checked: was ${it.verdict}` : sentence(words(it.event)).slice(0, -1));

/** @param {Api.AuditRecord} it */
function detailsOf({ reasons = [], evidence = [], details = {}, checked_by: checker, key }) {
  const lists = evidence.filter((it) => it.version).map((it) => `${listName(it)} of ${date(it.list_date)}`);
  const by = details.added_by || details.removed_by || details.granted_by || checker || key;
  const what = [
    ...reasons.map(reasonText),
    details.reason,
    BASES[details.ground],
    details.verdict && `Was ${details.verdict}`,
  ];
  return [what.filter(Boolean).join('; '), hint([by && `By ${by}`, ...lists].filter(Boolean).join(' · '))];
}

/** @param {Page} page */
export default function evidence(page) {
  const first = { phone_number: phone(takeHandover()), from: day(90) };
  const log = auditStatus(page);
  const history = page.task(async (signal, /** @type {Query} */ query) => ({
    query,
    ...(await call('GET /api/v1/dnc/audit/records', { query, signal, seconds: 60 })),
  }));
  const proving = page.task((signal, /** @type {string} */ id) =>
    download(`proof-${id.replace(':', '-')}.json`, 'GET /api/v1/dnc/audit/records/{id}/proof', {
      path: { id },
      signal,
    }),
  );
  const preparing = page.task(async (signal, /** @type {Query} */ query) => {
    const it = await call('GET /api/v1/dnc/audit/evidence', { query, signal, seconds: 600 });
    const name = `evidence-${String(query.phone_number).replace(/\D/g, '')}`;
    return [
      note(
        it.violations || it.undetermined || it.omissions.length ? 'warn' : 'info',
        html`<b>${some(it.calls, 'call')}, ${some(it.violations, 'violation')}${it.undetermined ? `, ${it.undetermined} undetermined` : ''}.</b> `,
        it.omissions.map(sentence).join(' '),
      ),
      it.proof_has_other_numbers
        ? note('warn', 'The proofs have digits that the page withholds. Review them before sharing.')
        : '',
      row(
        primary('Download the evidence file', () => save(`${name}.html`, it.html)),
        button('Download its proofs', () => save(`${name}.json`, it.proof)),
      ),
    ];
  });
  if (first.phone_number) history.run(first);

  /** @typedef {NonNullable<typeof history.value>} History */
  const records = (/** @type {History} */ { records, behind, omissions, cursor, query }) => [
    behind
      ? note('warn', 'Some recent records are not archived yet, so they are not shown. Search again in a moment.')
      : '',
    omissions?.length ? note('warn', `This result may be incomplete: ${omissions.join('; ')}.`) : '',
    table(
      'Records',
      records.sort((a, b) => Date.parse(a.at) - Date.parse(b.at)),
      {
        Time: (it) => time(it.at),
        Event: (it) => html`<b>${eventOf(it)}</b>`,
        Details: detailsOf,
        Actions: (it) => button('Proof', () => proving.run(it.id), `of record ${it.id}`),
      },
      cursor
        ? hint('No record on this page.')
        : empty('No records in this period', 'Choose an earlier date under From.'),
    ),
    cursor ? row(button('Next page', () => history.run({ ...query, cursor }))) : '',
  ];
  const file = (/** @type {History} */ { query }) =>
    card(
      'Evidence file',
      hint('A printable page with every call, check and opt-out of this number in the period, to give to your lawyer.'),
      form(
        (fields) => preparing.run({ ...query, ...fields, cursor: '' }),
        select("Consumer's time zone", 'time_zone', TIME_ZONES, { value: ZONE }),
        html`<button>Prepare evidence</button>`,
      ),
      outcome(preparing, (it) => it),
      log.value?.public_key &&
        folded(
          'How an expert can verify the proofs',
          html`<p>On any machine, run <code>dnc audit verify FILE --public-key KEY-FILE</code>. Keep a copy of this key in your own records.</p>`,
          snippet("The audit log's public key", log.value.public_key),
        ),
    );
  const search = form(
    (fields) => history.run(fields),
    field('Phone number', 'phone_number', { type: 'tel', required: true, value: first.phone_number }),
    field('From', 'from', { type: 'date', value: first.from }),
    field('Until', 'until', { type: 'date' }),
    submit('Search'),
  );
  return () => [
    auditWarnings(log.value),
    card(
      'History of a number',
      html`<div @input=${() => [history, preparing, proving].map((it) => it.clear())}>${search}</div>`,
      outcome(history, records),
      outcome(proving),
    ),
    history.value && file(history.value),
  ];
}
