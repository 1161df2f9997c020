// Proof: the history of a number, and the proof of each record.

import { call } from '../../api.js';
import { download, save } from '../../files.js';
import { day, pairs, some, time, words } from '../../format.js';
import { session } from '../../session.js';
import { button, card, field, folded, form, hint, html, note, outcome, row, submit, table } from '../../ui.js';
import calls from './calls.js';
import report from './report.js';

/** @param {Api.AuditRecord} it */
function details(it) {
  const lists = it.evidence?.map((list) =>
    list.version ? `${list.registry} version ${list.version} dated ${list.list_date}` : (list.registry ?? list.rule),
  );
  const reasons = it.reasons?.map(words).join(', ');
  return pairs({
    reasons,
    cause: it.unknown_cause,
    evidence: lists?.join(', '),
    call: it.call_id,
    by: it.checked_by,
    key: it.key,
    ...it.details,
    missing_fields: '',
    entry_id: '',
    added_at: '',
  });
}

/** @param {Page} page */
export default function proof(page) {
  const first = { phone_number: session.number, from: day(31) };
  session.number = '';
  const log = page.task((signal) => call('GET /api/v1/dnc/audit', { signal }));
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
  const evidence = page.task(async (signal, /** @type {Query} */ query) => {
    const it = await call('GET /api/v1/dnc/audit/evidence', { query, signal, seconds: 600 });
    const name = `evidence-${String(query.phone_number).replace(/\D/g, '')}`;
    return [
      note(
        it.violations || it.undetermined || it.omissions.length ? 'warn' : 'info',
        `${some(it.calls, 'call')}, ${some(it.violations, 'violation')}, ${it.undetermined} undetermined. ${it.omissions.join('; ')}`,
      ),
      it.proof_has_other_numbers
        ? note('warn', 'The proofs have digits that the page withholds. Review them before sharing.')
        : '',
      row(
        button('Download the page', () => save(`${name}.html`, it.html)),
        button('Download its proofs', () => save(`${name}.json`, it.proof)),
      ),
    ];
  });
  log.run();
  if (first.phone_number) history.run(first);

  const records = (/** @type {NonNullable<typeof history.value>} */ { records, behind, omissions, cursor, query }) => [
    behind
      ? note('warn', 'Some recent records are not archived yet, so they are not shown. Search again in a moment.')
      : '',
    omissions?.length ? note('warn', `This result may be incomplete: ${omissions.join('; ')}.`) : '',
    table(
      cursor ? 'Records on this page' : 'Records',
      records.sort((a, b) => Date.parse(a.at) - Date.parse(b.at)),
      {
        Time: (it) => time(it.at),
        // A verdict here is of the past, so it has no colour.
        Event: (it) => (it.verdict ? `check: was ${it.verdict}` : words(it.event)),
        Details: details,
        Proof: (it) => button('Download', () => proving.run(it.id), `the proof of ${it.id}`),
      },
    ),
    cursor ? row(button('Next page', () => history.run({ ...query, cursor }))) : '',
    form(
      (fields) => evidence.run({ ...query, ...fields, cursor: '' }),
      field("Consumer's time zone", 'time_zone', { hint: 'America/New_York', required: true }),
      submit('Prepare evidence'),
    ),
    outcome(evidence, (it) => it),
  ];
  const search = form(
    (fields) => history.run(fields),
    field('Phone number', 'phone_number', { type: 'tel', required: true, value: first.phone_number }),
    field('From', 'from', { type: 'date', value: first.from }),
    field('Until', 'until', { type: 'date' }),
    submit('Search'),
  );
  const verifying = (/** @type {string} */ key) =>
    folded('How to verify a proof', [
      html`<p>On any machine, run <code>dnc audit verify FILE --public-key KEY-FILE</code>. Keep a copy of the audit log's public key in your own records:</p>`,
      hint(html`<code>${key}</code>`),
    ]);
  const [compliance, callLog] = [report(page), calls(page)];
  return () => [
    log.value?.open === false ? note('warn', 'The audit log is not enabled, so nothing is being recorded.') : '',
    log.value?.open && log.value.policy.recording === 'off'
      ? note('warn', 'Checks are not being recorded for this tenant.')
      : '',
    log.value?.problem ? note('warn', log.value.problem) : '',
    card(
      'Number history',
      html`<div @input=${() => [history, evidence].map((it) => it.clear())}>${search}</div>`,
      outcome(history, records),
      outcome(proving),
      log.value?.public_key && verifying(log.value.public_key),
    ),
    card('Compliance report', compliance()),
    card('Import calls', callLog()),
  ];
}
