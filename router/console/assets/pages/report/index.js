// The compliance report of a period, in the company's time zone.

import { call } from '../../api.js';
import { changes } from '../../changes.js';
import { brandChanges, brandEditor, companyFields, saveCompany } from '../../company.js';
import { download } from '../../files.js';
import { count, date, day } from '../../format.js';
import { zoneName } from '../../places.js';
import { may } from '../../session.js';
import { button, cardWith, field, form, hint, html, moreOptions, note, outcome, submit, tiles } from '../../ui.js';
import { auditStatus, auditWarnings } from '../audit.js';
import { callLogs, openRequests } from './call-logs.js';
import { otherCalls, violations, violationsByKind } from './calls.js';
import { callsByDay } from './chart.js';
import { writtenPolicy } from './policy.js';
import { otherRules, safeHarbor } from './results.js';
import { recordGaps, reviewsAndCorrections } from './reviews.js';

const ROUTE = 'GET /api/v1/dnc/reports/compliance';

/** @typedef {(zone: string | undefined) => { start_date: string, end_date: string, default_start?: boolean }} PeriodIn */

/** @type {PeriodIn} */
const last30Days = (zone) => ({ start_date: day(30, zone), end_date: day(0, zone), default_start: true });

/** @type {PeriodIn} */
function lastMonth(zone) {
  const end = day(Number(day(0, zone).slice(8)), zone);
  return { start_date: `${end.slice(0, 8)}01`, end_date: end };
}

const asking = (/** @type {Query} */ query) => ({ query: { ...query, audit_time_s: 600 }, seconds: 630 });

/**
 * The counters are by UTC day, so they are only a fallback for the audit log.
 * @param {Api.ComplianceReport} report
 * @param {Api.AuditReport} [audit]
 */
const figures = (report, audit) =>
  tiles({
    Checks: count(audit?.checks ? audit.checks : report.total_checks),
    'On a DNC list': count(audit?.checks ? audit.listed : report.violations_found),
    'Not verified': count(audit?.checks ? audit.unknown : report.unknown),
    'Calls reported': count(audit?.calls),
    Violations: count(audit?.violations),
    'Broke a policy that warns': count(audit && (audit.policy_breaches ?? 0)),
    Undetermined: count(audit?.undetermined),
  });

/** @param {Page} page */
export default function report(page) {
  const log = auditStatus(page);
  /** @type {Api.TenantSettings | undefined} */
  let company;
  let periodIn = last30Days;
  const made = page.load(async (signal) => {
    company = await call('GET /api/v1/dnc/settings', { signal });
    page.draw();
    const query = { ...periodIn(company.time_zone), time_zone: company.time_zone };
    return { query, report: await call(ROUTE, { ...asking(query), signal }) };
  });
  const change = changes(page, () => {});
  const refresh = () => made.refresh();
  const reviewing = changes(page, refresh);

  /** @typedef {NonNullable<typeof made.value>} Made */
  const span = (/** @type {Query} */ query) => `${query.start_date}-${query.end_date}`;
  const save = (/** @type {Query} */ query) =>
    change.run(() => download(`report-${span(query)}.html`, ROUTE, asking({ ...query, format: 'html' })));
  const exportAll = (/** @type {Query} */ query) =>
    change.run(() => download(`violations-${span(query)}.csv`, 'GET /api/v1/dnc/reports/violations/export', { query }));
  const editCompany = () =>
    change.ask(
      {
        title: 'Company',
        text: 'Reports and evidence files show your legal name. Report days follow the time zone.',
        action: 'Save',
        fields: [companyFields(company), moreOptions(brandEditor(company?.brands ?? []))],
      },
      async (fields) => {
        await saveCompany(fields, brandChanges(fields));
        dispatchEvent(new Event('company-changed'));
        made.run();
        return 'Saved the company settings.';
      },
    );

  /** @param {Made} it */
  function view({ query, report }) {
    const { audit, period } = report;
    if (!audit?.complete)
      return [
        figures(report),
        note('warn', `Violations could not be determined: ${audit?.note || 'there is no audit log'}.`),
      ];
    /** @type {ReportContext} */
    const context = { zone: query.time_zone, change, reviewing, refresh };
    return [
      safeHarbor(audit, context),
      figures(report, audit),
      violationsByKind(audit, context),
      callsByDay(audit.days ?? [], period),
      otherRules(audit.rules ?? []),
      writtenPolicy(audit.policy_document, period, context),
      violations(audit, () => exportAll(query), context),
      openRequests(audit.open_requests ?? [], context),
      otherCalls(audit, context),
      recordGaps(audit.record_gaps ?? [], context),
      reviewsAndCorrections(audit.reviews ?? [], callLogs(audit.call_logs ?? [], context), context),
    ];
  }

  /** @param {PeriodIn} chosen */
  function choose(chosen) {
    periodIn = chosen;
    made.run();
  }
  function dates() {
    const { start_date: start, end_date: end } = periodIn(company?.time_zone);
    return form(
      ({ start_date, end_date }) => choose(() => ({ start_date, end_date })),
      field('Start date', 'start_date', { type: 'date', value: start, required: true }),
      field('End date', 'end_date', { type: 'date', value: end, required: true }),
      submit('Show the report'),
      // The reset discards typed dates, which would otherwise hide the new ones.
      html`<button type="reset" @click=${() => choose(lastMonth)}>Last month</button>`,
    );
  }
  /** @param {Made} it */
  const caption = ({ query: { time_zone: zone }, report: { period } }) =>
    hint([
      `${date(period.start_date)} to ${date(period.end_date)}. `,
      zone ? `Time zone: ${zoneName(zone)}.` : 'Days are in UTC, because the company has no time zone.',
    ]);

  return () => {
    const { value } = made;
    return [
      auditWarnings(log.value),
      cardWith(
        company?.company_name || 'Period',
        [
          company && may('dnc:write') ? button('Company', editCompany) : '',
          value && button('Download the full report', () => save(value.query)),
        ],
        dates(),
        value && caption(value),
        change.view(),
      ),
      outcome(made, view),
    ];
  };
}
