// Evidence: the history of a number, a printable page about it, and the proof of each record.

import { call } from '../api.js';
import { download, save } from '../files.js';
import { date, phone, some, time, timeText, words } from '../format.js';
import { zoneChoices } from '../places.js';
import { may, takeHandover } from '../session.js';
import {
  button,
  card,
  empty,
  field,
  folded,
  form,
  hint,
  html,
  link,
  note,
  outcome,
  primary,
  row,
  select,
  snippet,
  submit,
  table,
} from '../ui.js';
import { BASES, UNDETERMINED, VIOLATIONS, listName, reasonText, ruleText, sentence } from '../words.js';
import { auditStatus, auditWarnings, legalHold } from './audit.js';

/** What the policies had against a check or a call, even if they only warned. @param {Record<string, string>} details */
const warningsOf = ({ hours, hours_rule: rule, consent, state_findings: findings }) =>
  [
    hours === 'broken' && (rule ? ruleText(rule).replace(/\.$/, '') : reasonText('outside_hours')),
    hours === 'doubtful' && 'May have been outside calling hours',
    consent === 'broken' && reasonText('no_consent'),
    consent === 'doubtful' && 'May have needed consent',
    findings,
  ].filter(Boolean);

/** The events whose API names do not read well. @type {Record<string, string>} */
const EVENTS = {
  call: 'Call reported',
  call_row_not_dialed: 'Attempt reported, not dialed',
  finding_reviewed: 'Finding reviewed',
  policy_document_stored: 'Written policy stored',
  policy_document_part: 'Part of the written policy stored',
};

const MAX_RECEIPTS = 25;
/** How far the clocks of a scrub's client and of the router may differ. */
const CLOCK_SLACK_MS = 5000;

const isScrub = (/** @type {Api.AuditRecord} */ it) => it.call_id?.startsWith('scrub-');

/**
 * The files of these records' scrubs. Only a receipt has both the ID and the file, so those of the same time are read.
 * @param {Api.AuditRecord[]} records @param {AbortSignal} signal @returns {Promise<{ scrub_id: string, input: { name: string } }[]>}
 */
async function receiptsOf(records, signal) {
  const times = records.filter(isScrub).map((it) => Date.parse(it.at));
  if (!times.length) return [];
  const { records: scrubs } = await call('GET /api/v1/dnc/history', { query: { kind: 'scrub', limit: 1000 }, signal });
  const ranThen = (/** @type {Api.ImportRecord} */ { started_at: start, finished_at: end }) =>
    end && times.some((at) => at >= Date.parse(start) - CLOCK_SLACK_MS && at <= Date.parse(end) + CLOCK_SLACK_MS);
  const receipts = [];
  for (const { import_id: id } of scrubs.filter(ranThen).slice(0, MAX_RECEIPTS)) {
    const { receipt } = await call('GET /api/v1/dnc/history/{id}', { path: { id }, signal });
    if (receipt) receipts.push(JSON.parse(receipt));
  }
  return receipts;
}

/** A verdict here is from the past, so it has no color. @param {Api.AuditRecord} it */
function eventOf(it) {
  const { event, verdict, details = {} } = it;
  if (event in EVENTS) return EVENTS[event];
  if (!verdict) return sentence(words(event)).slice(0, -1);
  const warned = [
    details.hours === 'broken' && 'NOT NOW',
    details.consent === 'broken' && 'NO CONSENT',
    ['broken', 'doubtful'].includes(details.state_rules) && 'STATE RULE',
    ['broken', 'doubtful'].includes(details.attempts) && 'AT LIMIT',
  ].filter(Boolean);
  return `${isScrub(it) ? 'Scrubbed' : 'Checked'}: was ${verdict}${verdict === 'CLEAR' && warned.length ? `, with a warning: ${warned.join(', ')}` : ''}`;
}

/** The number's time zone, or nothing if the user must choose it. @param {Query} query @param {AbortSignal} signal */
async function zoneOf({ phone_number: number }, signal) {
  if (!may('dnc:check')) return undefined;
  const options = { path: { phone: String(number) }, signal };
  return (await call('GET /api/v1/dnc/hours/{phone}', options).catch(() => undefined))?.time_zones[0];
}

/** @param {Api.AuditRecord} it */
function detailsOf({ event, reasons = [], evidence = [], details = {}, checked_by: checker, key }) {
  const lists = evidence.filter((it) => it.version).map((it) => `${listName(it)} of ${date(it.list_date)}`);
  const by = details.added_by || details.removed_by || details.granted_by || details.reviewed_by || checker || key;
  const what = [
    ...reasons.filter((it) => !(it.endsWith('outside_hours') && details.hours === 'broken')).map(reasonText),
    // A call's record lacks the facts of its check, so only the evidence has its result.
    ...(event === 'call' ? [] : warningsOf(details)),
    details.requested_at && `Requested on ${date(details.requested_at.slice(0, 10))} (UTC)`,
    details.finding_id && words(details.result),
    details.reason,
    details.reference && `Reference: ${details.reference}`,
    details.file && `From ${details.file}`,
    BASES[details.ground],
    details.verdict && `Was ${details.verdict}`,
  ];
  return [
    [...new Set(what)].filter(Boolean).join('; '),
    hint([by && `By ${by}`, ...lists].filter(Boolean).join(' · ')),
  ];
}

/** @type {Record<string, string>} */
const CALL_RESULTS = {
  violation: 'Violation',
  undetermined: 'Cannot be determined',
  clear: 'CLEAR and scrubbed',
  withdrawn: 'Withdrawn with its upload',
};

/** @param {Api.EvidenceCall} it */
function findingsOf({ reasons, warnings, assumed }) {
  const describe = (/** @type {string} */ code) =>
    code.startsWith('possibly_')
      ? `Possibly ${VIOLATIONS[code.replace('possibly_', '')].toLowerCase()}`
      : (VIOLATIONS[code] ?? UNDETERMINED[code] ?? code);
  const findings = [...new Set([...reasons, ...warnings])].map(describe);
  return [...findings, ...(assumed ? ['Assumes your default way of calling'] : [])].join('; ');
}

/** @param {Page} page */
export default function evidence(page) {
  const first = { phone_number: phone(takeHandover()) };
  const log = auditStatus(page);
  const hold = legalHold(page, log);
  const history = page.task(async (signal, /** @type {Query} */ query) => {
    const found = await call('GET /api/v1/dnc/audit/records', { query, signal, seconds: 60 });
    const receipts = await receiptsOf(found.records, signal).catch(() => []);
    return { query, ...found, receipts, zone: await zoneOf(query, signal) };
  });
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
        it.violations ? 'bad' : it.undetermined || it.omissions.length ? 'warn' : '',
        it.calls
          ? html`<b>${some(it.calls, 'call')}, ${some(it.violations, 'violation')}${it.undetermined ? `, ${it.undetermined} undetermined` : ''}.</b> `
          : html`<b>No calls to this number ${it.omissions.length ? 'are on record' : 'were reported'} in this period.</b> Violations can be found only in
          reported calls. ${link('Upload a call log', '#/calls')} `,
        it.log_started_at
          ? `The audit log starts on ${timeText(it.log_started_at)}, and cannot show earlier calls. `
          : '',
        it.omissions.map(sentence).join(' '),
      ),
      it.call_results?.length
        ? table('Calls, worst first', it.call_results, {
            Time: (it) => time(it.called_at),
            Result: (it) => [html`<b>${CALL_RESULTS[it.result]}</b>`, hint(it.review && `Reviewed: ${it.review}`)],
            Findings: findingsOf,
            'Call ID': (it) => it.call_id,
          })
        : '',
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
  const records = (/** @type {History} */ { records, receipts, behind, omissions, cursor, query }) => [
    behind
      ? note('', 'Some recent records are not archived yet, so they are not shown. Search again in a moment.')
      : '',
    omissions?.length ? note('warn', `This result may be incomplete: ${omissions.join('; ')}.`) : '',
    table(
      'Records',
      records.sort((a, b) => Date.parse(a.at) - Date.parse(b.at)),
      {
        Time: (it) => time(it.at),
        Event: (it) => [
          html`<b>${eventOf(it)}</b>`,
          hint(receipts.find(({ scrub_id: id }) => it.call_id?.startsWith(id))?.input.name),
        ],
        Details: detailsOf,
        Actions: (it) => button('Proof', () => proving.run(it.id), `of record ${it.id}`),
      },
      cursor
        ? hint('No record on this page.')
        : query.from || query.until
          ? empty('No records in this period', 'Clear the dates to see all records.')
          : empty(
              'No records',
              'No check, call or change is on record for this number. Calls appear once their log is uploaded.',
              link('Upload a call log', '#/calls'),
            ),
    ),
    records.some((it) => it.event === 'call')
      ? hint(
          'A call appears here each time it was uploaded, even if that upload was undone. Prepare the evidence below to see each call once, and whether it was allowed.',
        )
      : '',
    cursor ? row(button('Next page', () => history.run({ ...query, cursor }))) : '',
  ];
  const file = (/** @type {History} */ { query, zone }) =>
    card(
      'Evidence file',
      hint('A printable page with every call, check and opt-out of this number in the period, to give to your lawyer.'),
      form(
        (fields) => preparing.run({ ...query, ...fields, cursor: '' }),
        select("Consumer's time zone", 'time_zone', zoneChoices(zone), { value: zone, required: true }),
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
    field('From', 'from', { type: 'date' }),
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
    hold(),
  ];
}
