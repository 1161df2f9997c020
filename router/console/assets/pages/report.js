// The compliance report of a period.

import { call } from '../api.js';
import { changes } from '../changes.js';
import { download } from '../files.js';
import { count, date, day, timeText } from '../format.js';
import { may } from '../session.js';
import {
  badge,
  button,
  card,
  cardWith,
  empty,
  field,
  form,
  hint,
  html,
  link,
  note,
  outcome,
  submit,
  table,
  tiles,
} from '../ui.js';
import { sentence } from '../words.js';
import { auditStatus, auditWarnings } from './audit.js';
import { callLogs, callTable, openRequests, otherCalls } from './report-calls.js';

const ROUTE = 'GET /api/v1/dnc/reports/compliance';

/** @type {Record<string, [Tone, string]>} */
const STATES = { met: ['good', 'Met'], not_met: ['bad', 'Not met'], no_evidence: ['warn', 'Cannot be determined'] };

const asking = (/** @type {Query} */ query) => ({ query: { ...query, audit_time_s: 600 }, seconds: 630 });

/** @param {Api.AuditReport} audit */
const safeHarbor = (audit) =>
  card(
    'Safe harbor',
    hint('The requirements of the Telemarketing Sales Rule (TSR) that these records can show.'),
    table('Safe harbor', audit.safe_harbor, {
      Requirement: (it) => sentence(it.requirement),
      Status: (it) => badge(...STATES[it.state]),
      Evidence: (it) => sentence(it.evidence),
    }),
    audit.gaps.slice(0, 20).map((gap) => hint(sentence(gap.message))),
  );

/** @param {Api.AuditReport} audit */
const violations = (audit) =>
  callTable(
    'Violations',
    audit.first_violations,
    audit.calls
      ? empty(
          'No violations found',
          audit.undetermined || audit.omissions.length
            ? 'Some calls could not be determined, or may be missing.'
            : 'Every reported call was scrubbed first.',
        )
      : empty(
          audit.omissions.length ? 'No calls are on record' : 'No calls were reported',
          'Without a call log, violations cannot be found.',
          link('Upload a call log', '#/calls', { style: 'button' }),
        ),
  );

/** @param {Page} page */
export default function report(page) {
  const log = auditStatus(page);
  /** @type {Query} */
  let period = { start_date: day(30), end_date: day(), default_start: true };
  const made = page.load((signal) => call(ROUTE, { ...asking(period), signal }));
  const change = changes(page, () => {});
  const span = () => `${period.start_date}-${period.end_date}`;

  const save = () => change.run(() => download(`report-${span()}.html`, ROUTE, asking({ ...period, format: 'html' })));
  const exportAll = () =>
    change.run(() =>
      download(`violations-${span()}.csv`, 'GET /api/v1/dnc/reports/violations/export', { query: period }),
    );
  const nameCompany = () =>
    change.ask(
      {
        title: 'Company name',
        text: 'Reports and evidence files show your legal name.',
        action: 'Save',
        fields: field('Legal name', 'company_name', { required: true, value: made.value?.company_name }),
      },
      async (json) => {
        await call('PATCH /api/v1/dnc/settings', { json, seconds: 40 });
        made.refresh();
        return 'Saved the company name.';
      },
    );

  /** @param {Api.ComplianceReport} it */
  function view(it) {
    const audit = it.audit?.complete ? it.audit : undefined;
    return [
      tiles({
        Checks: count(it.total_checks),
        'On a DNC list': count(it.violations_found),
        'Not verified': count(it.unknown),
        'Calls reported': count(audit?.calls),
        Violations: count(audit?.violations),
        'Broke a policy that warns': count(audit && (audit.policy_breaches ?? 0)),
        Undetermined: count(audit?.undetermined),
      }),
      audit
        ? [
            audit.omissions.map((it) => note('warn', `This report may be incomplete: ${it}.`)),
            hint(
              audit.log_started_at &&
                `The audit log starts on ${timeText(audit.log_started_at)}, and cannot show earlier calls or scrubs.`,
            ),
            cardWith(
              'Violations',
              audit.violations ? button('Export all violations', exportAll) : '',
              violations(audit),
            ),
            openRequests(audit.open_requests ?? [], change, () => made.refresh()),
            otherCalls(audit),
            callLogs(audit.call_logs ?? [], change, () => made.refresh()),
            safeHarbor(audit),
          ]
        : note('warn', `Violations could not be determined: ${it.audit?.note || 'there is no audit log'}.`),
    ];
  }

  /** @param {Fields} fields */
  function choose(fields) {
    period = fields;
    made.run();
  }
  const dates = form(
    choose,
    field('Start date', 'start_date', { type: 'date', value: day(30), required: true }),
    field('End date', 'end_date', { type: 'date', value: day(), required: true }),
    submit('Show the report'),
  );
  return () => [
    auditWarnings(log.value),
    cardWith(
      made.value?.company_name || 'Period',
      made.value && [
        may('dnc:write') ? button('Company name', nameCompany) : '',
        button('Download the full report', save),
      ],
      dates,
      made.value &&
        html`<p class="hint">${date(made.value.period.start_date)} to ${date(made.value.period.end_date)}. Report days are in UTC.</p>`,
      change.view(),
    ),
    outcome(made, view),
  ];
}
