// The tables of calls and call logs in the compliance report.

import { call } from '../api.js';
import { count, date, phone, some, time } from '../format.js';
import { may, recordedName } from '../session.js';
import { button, card, field, hint, link, nameField, table } from '../ui.js';
import { UNDETERMINED, VIOLATIONS } from '../words.js';

/** @param {Api.Violation} it */
function problemOf({ kind, kinds = [kind], reasons }) {
  if (kind === 'undetermined') return reasons.map((it) => UNDETERMINED[it] ?? it).join('; ');
  const codes = kind === 'policy_warning' ? reasons.filter((it) => it in VIOLATIONS) : kinds;
  const [worst, ...others] = codes.map((it) => VIOLATIONS[it] ?? it);
  return [worst, hint(others.join('; '))];
}

/** @param {string} title @param {Api.Violation[]} calls @param {unknown} [otherwise] */
export const callTable = (title, calls, otherwise) =>
  table(
    title,
    calls,
    {
      Number: (it) => link(phone(it.phone_number), '#/evidence', { handover: it.phone_number }),
      Called: (it) => [time(it.called_at), hint(it.call_id && `Call ID ${it.call_id}`)],
      Problem: problemOf,
      Agent: (it) => it.agent,
      Campaign: (it) => it.campaign,
    },
    otherwise,
  );

/** @param {string} title @param {string} text @param {Api.Violation[]} calls */
const callCard = (title, text, calls = [], total = 0) =>
  total
    ? card(
        title,
        hint(`${text} ${total > calls.length ? `The first ${count(calls.length)} of ${count(total)} are shown.` : ''}`),
        callTable(title, calls),
      )
    : '';

/** @param {string} label @param {Record<string, number>} counts @param {(name: string) => string} [format] */
const ranking = (label, counts = {}, format = (name) => name || 'Not in the call log') =>
  Object.keys(counts).some(Boolean)
    ? table(
        `By ${label.toLowerCase()}`,
        Object.entries(counts).sort((a, b) => b[1] - a[1]),
        {
          [label]: ([name]) => format(name),
          Calls: ([, many]) => count(many),
        },
      )
    : '';

/** @param {Api.AuditReport} audit */
export const otherCalls = (audit) => [
  audit.violations
    ? card(
        'By agent, campaign and day',
        ranking('Agent', audit.violations_by_agent),
        ranking('Campaign', audit.violations_by_campaign),
        ranking('Day', audit.violations_by_day, date),
      )
    : '',
  callCard(
    'Broke a policy that only warns',
    'These calls may be unlawful. They are not counted as violations, because the policy was not enforced.',
    audit.first_policy_breaches,
    audit.policy_breaches,
  ),
  callCard(
    'Undetermined calls',
    'The records do not show whether these calls were allowed.',
    audit.first_undetermined,
    audit.undetermined,
  ),
  callCard(
    'Allowed during a rollout',
    'These numbers were not CLEAR, but their list was not fully enforced.',
    audit.first_rollout_passes,
    audit.rollout_passes,
  ),
];

/**
 * A button that asks for a reason, and then dismisses something in a call log.
 * @param {{title: string, text: string, action: string, subject: string}} words
 * @param {{id: string, notes?: boolean, request?: string, called_at?: string}} target @param {Changes} change @param {() => void} done
 */
function dismissButton({ subject, ...words }, { id, ...target }, change, done) {
  const ask = () =>
    change.ask({ ...words, fields: [field('Reason', 'reason', { required: true }), nameField()] }, async (fields) => {
      const json = { ...target, reason: fields.reason, dismissed_by: recordedName(fields) };
      await call('POST /api/v1/dnc/history/{id}/dismiss', { path: { id }, json });
      done();
      return 'Recorded in the audit log.';
    });
  return id && may('dnc:write') ? button(words.action, ask, subject) : '';
}

/** @param {Api.OpenRequest[]} requests @param {Changes} change @param {() => void} done */
export function openRequests(requests, change, done) {
  const title = 'Requests without an opt-out';
  const dismiss = (/** @type {Api.OpenRequest} */ it) => {
    const subject = `the request of ${phone(it.phone_number)}`;
    const text = 'Do this only if the file was misread. The evidence for this number shows your reason.';
    const words = { title: `Dismiss ${subject}?`, text, action: 'Dismiss', subject };
    return dismissButton(words, { id: it.import_id, request: it.phone_number, called_at: it.called_at }, change, done);
  };
  const advice =
    'A call or a customer file suggests that these people asked not to be called. Add each to your internal DNC list within 14 days.';
  const rows = table(title, requests, {
    Number: (it) => phone(it.phone_number),
    Time: (it) => time(it.called_at),
    Correction: dismiss,
  });
  return requests.length ? card(title, hint(advice), rows) : '';
}

/** @param {Api.CallLogStatus[]} logs @param {Changes} change @param {() => void} done */
export function callLogs(logs, change, done) {
  const dismissRows = (/** @type {Api.CallLogStatus} */ { file_name: name, import_id: id }) => {
    const text =
      'Do this only if they were not outbound calls. Otherwise, correct and upload them. The report shows your reason.';
    const words = {
      title: `Dismiss the unread rows of ${name}?`,
      text,
      action: 'Dismiss',
      subject: `the rows of ${name}`,
    };
    return dismissButton(words, { id }, change, done);
  };
  const confirmNotes = (/** @type {Api.CallLogStatus} */ { file_name: name, import_id: id }) => {
    const text =
      'Read the notes and unusual results in your dialer or your copy of the file, and add everyone who asked not to be called to your internal DNC list.';
    const words = {
      title: `Were the notes of ${name} read?`,
      text,
      action: 'Mark as read',
      subject: `the notes of ${name}`,
    };
    return dismissButton(words, { id, notes: true }, change, done);
  };
  const counts = (/** @type {Api.CallLogStatus} */ it) => [
    it.unfinished && 'The import has not finished: upload the file again, or undo it in History',
    it.unread_notes && some(it.unread_notes, 'unread note'),
    it.rejected && some(it.rejected, 'rejected row'),
    it.filtered && some(it.filtered, 'filtered row'),
    it.inbound && some(it.inbound, 'inbound call'),
    it.dismissed && some(it.dismissed, 'dismissed row'),
    it.withdrawn_calls &&
      `${some(it.withdrawn_calls, 'withdrawn call')} with ${some(it.withdrawn_violations, 'violation')}`,
  ];
  const rows = table('Call logs', logs, {
    File: (it) => it.file_name,
    'Not evaluated': (it) => counts(it).filter(Boolean).join(', '),
    Correction: (it) => [
      it.rejected + it.filtered ? dismissRows(it) : '',
      it.unread_notes ? confirmNotes(it) : '',
      it.correction && [it.reason, hint([time(it.corrected_at), ' ', it.corrected_by])],
    ],
  });
  return logs.length ? card('Unread rows and corrections', rows) : '';
}
