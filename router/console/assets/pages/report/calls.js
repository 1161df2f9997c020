// The report's tables of calls: violations, policy breaches, undetermined calls and rollouts.

import { count, phone, some, time } from '../../format.js';
import { button, card, cardWith, empty, folded, hint, html, link, table } from '../../ui.js';
import { UNDETERMINED, VIOLATIONS, ruleText } from '../../words.js';
import { isOpen, reviewButton, reviewOf } from './reviews.js';

/** The codes of a call's problems, worst first. @param {Api.Violation} it */
function problemsOf({ kind, kinds = [kind], reasons }) {
  if (kind === 'undetermined') return reasons;
  return kind === 'policy_warning' ? reasons.filter((it) => it in VIOLATIONS) : kinds;
}

/** @param {string} code */
const problemText = (code) => VIOLATIONS[code] ?? UNDETERMINED[code] ?? code;

/** @param {Api.Violation} it */
function problemOf(it) {
  const [worst, ...others] = problemsOf(it).map(problemText);
  return [worst, hint(others.join('; ')), hint(it.rule && ruleText(it.rule))];
}

/** @param {string} title @param {Api.Violation[]} calls @param {ReportContext} context */
function callTable(title, calls, context) {
  /** @param {Api.Violation} it */
  function review(it) {
    const about = `the call to ${phone(it.phone_number)}`;
    return reviewButton({ text: 'Review', about, title: `Review ${about}` }, [it], context);
  }
  /** @type {Record<string, (call: Api.Violation) => unknown>} */
  const cells = {
    Number: (it) => link(phone(it.phone_number), '#/evidence', { handover: it.phone_number }),
    Called: (it) => [
      time(it.called_at, context.zone),
      hint(it.local_time && `Their time: ${it.local_time}`),
      hint(it.call_id && `Call ID ${it.call_id}`),
    ],
    Problem: problemOf,
    ...(calls.some((it) => it.agent) && { Agent: (it) => it.agent }),
    ...(calls.some((it) => it.campaign) && { Campaign: (it) => it.campaign }),
    ...(calls.some((it) => it.finding_id) && { Review: (it) => reviewOf(it, context), Actions: review }),
  };
  return html`<div class="findings">${table(title, calls, cells)}</div>`;
}

/**
 * The count of each problem, with a button that reviews its open calls among `calls`.
 * @param {string} title @param {Record<string, number>} totals @param {Api.Violation[]} calls @param {ReportContext} context
 */
function kindTable(title, totals, calls, context) {
  /** @param {string} code */
  function review(code) {
    const open = calls.filter((it) => isOpen(it) && problemsOf(it)[0] === code);
    const [text, about] = [`Review ${some(open.length, 'call')}`, `(${problemText(code)})`];
    return reviewButton({ text, about, title: `${text} ${about}` }, open, context);
  }
  return table(title, mostFirst(totals), {
    Problem: ([code]) => problemText(code),
    Calls: ([, many]) => count(many),
    Actions: ([code]) => review(code),
  });
}

/** @param {Record<string, number>} counts */
const mostFirst = (counts) => Object.entries(counts).sort((a, b) => b[1] - a[1]);

/** Counts each call under its worst problem. @param {Api.Violation[]} calls */
function totalsOf(calls) {
  /** @type {Record<string, number>} */
  const totals = {};
  for (const [code] of calls.map(problemsOf)) totals[code] = (totals[code] ?? 0) + 1;
  return totals;
}

/** @param {string} title @param {Api.Violation[]} calls @param {ReportContext} context */
function reviewProposed(title, calls, context) {
  const proposed = calls.filter((it) => it.proposal && isOpen(it));
  const text = `Review ${count(proposed.length)} proposed`;
  const words = { text, about: `(${title})`, title: `Review ${some(proposed.length, 'call')} with a proposal` };
  return reviewButton(words, proposed, context);
}

/** @param {Api.Violation[]} calls @param {number} total */
const shownOf = (calls, total) =>
  total > calls.length ? `The first ${count(calls.length)} of ${count(total)} are shown.` : '';

/** @param {string} label @param {Record<string, number>} counts */
const ranking = (label, counts = {}) =>
  Object.keys(counts).some(Boolean)
    ? table(`By ${label.toLowerCase()}`, mostFirst(counts), {
        [label]: ([name]) => name || 'Not in the call log',
        Calls: ([, many]) => count(many),
      })
    : '';

/** @param {Api.AuditReport} audit */
const noViolations = (audit) =>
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
      );

/** @param {Api.AuditReport} audit @param {ReportContext} context */
export function violationsByKind(audit, context) {
  if (!audit.violations) return card('Violations', noViolations(audit));
  const title = 'Violations by kind';
  const rankings = [ranking('Agent', audit.violations_by_agent), ranking('Campaign', audit.violations_by_campaign)];
  return card(
    title,
    kindTable(title, audit.violations_by_kind, audit.first_violations, context),
    rankings.some(Boolean) ? folded('By agent and campaign', rankings) : '',
  );
}

/** @param {Api.AuditReport} audit @param {() => unknown} exportAll @param {ReportContext} context */
export function violations({ violations: total, first_violations: calls }, exportAll, context) {
  const title = 'Violations';
  const actions = [reviewProposed(title, calls, context), button('Export all violations', exportAll)];
  return total ? cardWith(title, actions, hint(shownOf(calls, total)), callTable(title, calls, context)) : '';
}

/** @param {Api.AuditReport} audit @param {ReportContext} context */
export function otherCalls(audit, context) {
  /** @param {string} title @param {string} text @param {Api.Violation[]} calls @param {Record<string, number>} totals */
  const callCard = (title, text, calls = [], total = 0, totals = totalsOf(calls)) =>
    total
      ? cardWith(
          title,
          reviewProposed(title, calls, context),
          hint(`${text} ${shownOf(calls, total)}`),
          total > 1 && calls.some((it) => it.finding_id) ? kindTable(`${title}, by kind`, totals, calls, context) : '',
          callTable(title, calls, context),
        )
      : '';
  return [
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
      audit.undetermined_by_cause,
    ),
    callCard(
      'Allowed during a rollout',
      'These numbers were not CLEAR, but their list was not fully enforced.',
      audit.first_rollout_passes,
      audit.rollout_passes,
    ),
  ];
}
