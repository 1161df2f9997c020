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
  audit.open_requests?.length
    ? card(
        'Requests without an opt-out',
        hint(
          'A call log suggests that these people asked not to be called. Add each to your internal DNC list within 14 days.',
        ),
        table('Requests without an opt-out', audit.open_requests, {
          Number: (it) => phone(it.phone_number),
          Time: (it) => time(it.called_at),
        }),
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

/** @param {Api.CallLogStatus[]} logs @param {Changes} change @param {() => void} done */
export function callLogs(logs, change, done) {
  const dismiss = (/** @type {Api.CallLogStatus} */ it) =>
    change.ask(
      {
        title: `Dismiss the unread rows of ${it.file_name}?`,
        text: 'Do this only if they were not outbound calls. Otherwise, correct and upload them. The report shows your reason.',
        action: 'Dismiss',
        fields: [field('Reason', 'reason', { required: true }), nameField()],
      },
      async (fields) => {
        const json = { reason: fields.reason, dismissed_by: recordedName(fields) };
        await call('POST /api/v1/dnc/history/{id}/dismiss', { path: { id: it.import_id }, json });
        done();
        return 'Dismissed the rows.';
      },
    );
  const counts = (/** @type {Api.CallLogStatus} */ it) => [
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
    Correction: (it) =>
      it.rejected + it.filtered && it.import_id && may('dnc:write')
        ? button('Dismiss', () => dismiss(it), `the rows of ${it.file_name}`)
        : it.correction && [it.reason, hint([time(it.corrected_at), ' ', it.corrected_by])],
  });
  return logs.length ? card('Unread rows and corrections', rows) : '';
}
