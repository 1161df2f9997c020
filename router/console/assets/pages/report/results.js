// The report's results: the safe harbor requirements, and the rules that the safe harbor does not cover.

import { capitalized, count, some, timeText } from '../../format.js';
import { badge, card, folded, hint, html, note, table } from '../../ui.js';
import { sentence } from '../../words.js';

/** @type {Record<string, [Tone, string]>} */
const STATES = { met: ['good', 'Met'], not_met: ['bad', 'Not met'], no_evidence: ['warn', 'Cannot be determined'] };

/** @type {Record<string, string>} */
const POLICIES = {
  hours: 'Calling hours',
  consent: 'Consent',
  state_rules: 'State rules',
  attempts: 'Attempt limits',
};

/** An older router sends only `state`. @param {Api.Safeguard} it */
const processOf = (it) => it.process ?? it.state;

/** @param {Api.SafeguardException} it */
const unreviewed = (it) => it.count - it.explained - it.confirmed;

/** A requirement is green only when all of its exceptions are reviewed. @param {Api.Safeguard} it */
function resultOf(it) {
  const [tone, name] = STATES[processOf(it)];
  const needsReview = tone === 'good' && it.exceptions?.some((it) => unreviewed(it) > 0);
  return badge(needsReview ? 'warn' : tone, capitalized(it.result ?? name));
}

/** @param {Api.SafeguardException} it */
function exceptionOf(it) {
  const reviews = Object.entries({ explained: it.explained, confirmed: it.confirmed, 'not reviewed': unreviewed(it) })
    .filter(([, many]) => many > 0)
    .map(([name, many]) => (many === it.count ? name : `${count(many)} ${name}`));
  return `${capitalized(it.label)}: ${count(it.count)} (${reviews.join(', ')})`;
}

/** @param {Api.Safeguard} it */
function exceptionsOf({ exceptions = [], obstacles = [] }) {
  const lines = [...exceptions.map(exceptionOf), ...obstacles.map(sentence)];
  return lines.length ? html`<ul class="lines">${lines.map((it) => html`<li>${it}</li>`)}</ul>` : 'None';
}

/** @param {Api.AuditReport} audit @param {ReportContext} context */
export function safeHarbor(audit, { zone }) {
  const { safe_harbor: requirements, log_started_at: start, not_dialed: notDialed } = audit;
  const omissions = audit.omissions.map((it) => html`<p>${sentence(it)}</p>`);
  const isUndetermined = requirements.some((it) => processOf(it) === 'no_evidence');
  const remarks = [
    start && `The audit log starts on ${timeText(start, zone)}, and cannot show earlier calls or scrubs.`,
    audit.calls_covered_by_scrub &&
      `A valid scrub covers ${some(audit.calls_covered_by_scrub, 'call')} to numbers that joined the National DNC list after it.`,
    audit.unreported_calls && `Calls that were cleared, but are in no call log: ${count(audit.unreported_calls)}.`,
    notDialed && `Attempts that were not dialed, and do not count as calls: ${count(notDialed)}.`,
  ];
  return card(
    'Safe harbor',
    hint('The requirements of the Telemarketing Sales Rule (TSR) that these records can show.'),
    html`<div class="requirements">${table('Safe harbor', requirements, {
      Requirement: (it) => html`<b>${capitalized(it.requirement)}</b>`,
      Result: resultOf,
      Exceptions: exceptionsOf,
    })}</div>`,
    isUndetermined && omissions.length ? note('warn', html`<b>This report may be incomplete.</b>`, omissions) : '',
    folded(
      'Evidence and notes',
      table('Evidence for the safe harbor', requirements, {
        Requirement: (it) => capitalized(it.requirement),
        Evidence: (it) => sentence(it.evidence),
      }),
      !isUndetermined && omissions.length ? note('', omissions) : '',
      remarks.map(hint),
    ),
  );
}

/** @param {Api.RuleResult[]} rules */
export function otherRules(rules) {
  const title = 'Calling hours, consent and state rules';
  const rows = table(title, rules, {
    Rule: (it) => html`<b>${POLICIES[it.policy] ?? it.policy}</b>`,
    'Calls evaluated': (it) => count(it.calls),
    Broken: (it) => count(it.broken),
    Uncertain: (it) => count(it.possibly_broken),
    Explained: (it) => count(it.explained),
  });
  return rules.length ? card(title, hint('The safe harbor does not cover these rules.'), rows) : '';
}
