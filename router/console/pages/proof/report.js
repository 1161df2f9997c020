// The compliance report of a period.

import { call } from '../../api.js';
import { download } from '../../files.js';
import { count, day, time, words } from '../../format.js';
import { badge, button, field, form, hint, note, outcome, row, submit, table, tiles } from '../../ui.js';

const ROUTE = 'GET /api/v1/dnc/reports/compliance';

/** @param {Api.AuditReport} audit */
const findings = (audit) => [
  table('Safe harbor', audit.safe_harbor, {
    Requirement: (it) => it.requirement,
    State: (it) =>
      badge(
        it.state === 'met' ? 'info' : it.state === 'not_met' ? 'bad' : '',
        words(it.state.replace('no_evidence', 'cannot be determined')),
      ),
    Evidence: (it) => it.evidence,
  }),
  audit.omissions.map((it) => note('warn', `This report may be incomplete: ${it}.`)),
  audit.gaps.slice(0, 20).map((gap) => hint(gap.message)),
  table('Violations', audit.first_violations, {
    Called: (it) => time(it.called_at),
    Number: (it) => it.phone_number,
    Type: (it) => words(it.kind),
    'Call ID': (it) => it.call_id,
  }),
];

/** @param {Page} page */
export default function report(page) {
  const asking = (/** @type {Query} */ query) => ({ query: { ...query, audit_time_s: 600 }, seconds: 630 });
  const made = page.task((signal, /** @type {Query} */ query) => call(ROUTE, { ...asking(query), signal }));
  const saving = page.task((signal, /** @type {Api.Period} */ { start_date, end_date }) =>
    download(`report-${start_date}-${end_date}.html`, ROUTE, {
      ...asking({ start_date, end_date, format: 'html' }),
      signal,
    }),
  );
  const exporting = page.task((signal, /** @type {Api.Period} */ { start_date, end_date }) =>
    download(`violations-${start_date}-${end_date}.csv`, 'GET /api/v1/dnc/reports/violations/export', {
      query: { start_date, end_date },
      signal,
    }),
  );

  /** @param {Api.ComplianceReport} it */
  function view(it) {
    const audit = it.audit?.complete ? it.audit : undefined;
    return [
      hint(`Tenant ${it.tenant}, ${it.period.start_date} to ${it.period.end_date}.`),
      tiles({
        Checks: count(it.total_checks),
        'CLEAR results': count(it.clear),
        'LISTED results': count(it.violations_found),
        'UNKNOWN results': count(it.unknown),
        'Calls reported': count(audit?.calls),
        Violations: count(audit?.violations),
        Undetermined: count(audit?.undetermined),
      }),
      audit
        ? findings(audit)
        : note('warn', `Violations could not be determined: ${it.audit?.note || 'there is no audit log'}`),
      row(
        button('Download the full report', () => saving.once(it.period)),
        audit?.violations ? button('Export all violations', () => exporting.once(it.period)) : '',
      ),
    ];
  }
  const period = form(
    (fields) => made.run(fields),
    field('Start date', 'start_date', { type: 'date', value: day(30), required: true }),
    field('End date', 'end_date', { type: 'date', value: day(), required: true }),
    submit('Show the report'),
  );
  return () => [period, outcome(made, view), outcome(saving), outcome(exporting)];
}
