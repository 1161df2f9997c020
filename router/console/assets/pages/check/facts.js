// Why a number has its verdict, in sentences, without hashes or IDs.

import { is } from '../../advice.js';
import { clock, date, dateOfTime, listed, time } from '../../format.js';
import { icon } from '../../icons.js';
import { placeName } from '../../places.js';
import { may } from '../../session.js';
import { hint, html, link } from '../../ui.js';
import {
  BASES,
  FAULTS,
  TECHNOLOGIES,
  listName,
  reasonText,
  ruleText,
  sentence,
  stateFinding,
  stateOfList,
} from '../../words.js';
import { POLICY_CAUSES } from './verdict.js';

/** @typedef {[tone: Tone, text: unknown, detail?: unknown]} Fact */

/** The time on the called person's clock, which differs if an area code spans time zones. @param {Api.CallingHours} hours @param {string | number} at */
export const localTime = (hours, at) => listed([...new Set(hours.time_zones.map((zone) => clock(at, zone)))], 3);

/** @param {Api.CallingHours} hours */
export const whereIs = (hours) => listed(hours.places.map(placeName), 2);

/** @param {Api.Answer} answer @param {Api.Suppression[]} optOuts @returns {Fact[]} */
function internal({ evidence, reasons, verdict }, optOuts) {
  const ids = evidence.flatMap((it) => it.suppression_id ?? []);
  const known = optOuts.filter((it) => ids.includes(it.suppression_id ?? ''));
  /** @type {Fact[]} */
  const facts = known.map((it) => [
    'bad',
    `${it.origin === 'company' ? 'Added to your internal DNC list' : 'Asked not to be called'} on ${dateOfTime(it.requested_at || it.added_at || '')}`,
    `Taken by ${it.added_by}. Reason: ${it.reason}`,
  ]);
  const general = reasonText(reasons.includes('consumer_opt_out') ? 'consumer_opt_out' : 'internal_suppression');
  if (known.length < ids.length) facts.push(['bad', general]);
  // Only for CLEAR is it certain that everything was looked at.
  if (verdict === 'CLEAR') facts.push(['', 'Not on your internal DNC list']);
  for (const it of evidence) if (it.rule_id) facts.push(['bad', 'Blocked by one of your rules', it.rule]);
  return facts;
}

/** @param {Api.Answer} answer @returns {Fact[]} */
function lists({ evidence, exemption, hours, missing = [], unknown_cause: cause }) {
  /** Another state's list matters only if the number is on it. @param {Api.Evidence} list */
  function isOfOtherState(list) {
    const state = stateOfList(list);
    return state && hours?.places.length && !hours.places.includes(state);
  }
  /** @type {Fact[]} */
  const facts = [];
  for (const it of evidence.filter((it) => !it.suppression_id && !it.rule_id)) {
    const dated = `List dated ${date(it.list_date)}`;
    if (it.lifted) facts.push(['info', `On the ${listName(it)}, but exempt: ${BASES[exemption?.ground ?? '']}`, dated]);
    else if (it.listed) facts.push(['bad', `On the ${listName(it)}`, dated]);
    else if (!isOfOtherState(it) && !missing.some(({ registry }) => registry === it.registry))
      facts.push(['', `Not on the ${listName(it)}`, dated]);
  }
  for (const it of missing) {
    const isDatedAhead = it.fault === 'stale' && !it.days_too_old;
    const isPlain = it.registry && FAULTS[it.fault] && !isDatedAhead;
    const text = isPlain ? `Can't verify: the ${listName(it)} ${FAULTS[it.fault]}` : `Can't verify: ${it.message}`;
    facts.push([
      'warn',
      text,
      link('Go to DNC lists', '#/lists', { handover: it.registry }) || 'Tell your supervisor.',
    ]);
  }
  if (cause && !missing.length && !POLICY_CAUSES.includes(cause))
    facts.push([
      'warn',
      reasonText(cause),
      link('See what needs attention', '#/') || 'Try again, then tell your supervisor.',
    ]);
  return facts;
}

/** @param {Api.Answer} answer @returns {Fact[]} */
function policies({ hours, consent, verdict }) {
  if (verdict === 'LISTED') return [];
  /** @type {Fact[]} */
  const facts = [];
  if (hours?.allowed) facts.push(['', 'Within calling hours', hours.until && ['Until ', time(hours.until)]]);
  if (hours && !hours.allowed) {
    const next = hours.next_allowed ? ['Calling hours open ', time(hours.next_allowed), '.'] : 'Until further notice.';
    facts.push(['warn', ruleText(hours.rule ?? 'outside calling hours'), next]);
  }
  if (consent && !consent.allowed) {
    const how = consent.technology
      ? `How you call: ${TECHNOLOGIES[consent.technology]}. `
      : 'Your company has not said how it calls, so the strictest rule applies. Choose “How you call” under More options. ';
    const recorded =
      consent.recorded === 'none' ? 'none is on record' : `only ${consent.recorded} consent is on record`;
    facts.push([
      'warn',
      `This kind of call needs ${consent.required} consent, and ${recorded}`,
      [how, consent.rule ? `Rule: ${consent.rule}. ` : '', link('Set the default', '#/hours')],
    ]);
  }
  return facts;
}

/** @param {Api.Answer} answer @returns {Fact[]} */
function stateRules({ state_rules: rules }) {
  const next =
    (may('dnc:write', 'cluster-wide') && link('Add the state list', '#/lists')) || 'Tell the person who runs dnc.';
  return (rules?.findings ?? []).map((it) => [
    is(it, 'state_list_waived') ? 'info' : 'warn',
    stateFinding(it),
    is(it, 'state_list_not_checked') ? ['This number may be on it. ', next] : sentence(it.message),
  ]);
}

/** @param {Api.Answer} answer @returns {Fact[]} */
function attemptLimit({ attempts: it }) {
  if (!it) return [];
  if (it.allowed)
    return [
      [
        '',
        `Attempts in the last ${it.window_hours} hours: ${it.used ?? 0} of ${it.max}`,
        'Looking up a number does not count as an attempt.',
      ],
    ];
  return [
    ['warn', sentence(it.rule ?? ''), it.next_allowed && ['The next attempt is allowed ', time(it.next_allowed), '.']],
  ];
}

/** @typedef {import('../../exemption-status.js').ExemptionWithStatus} Exemption */

/** The newest exemption, if none is active. @param {Exemption[]} exemptions @returns {Fact[]} */
function inactiveExemption(exemptions) {
  const newest = exemptions.toSorted((a, b) => (b.since ?? '').localeCompare(a.since ?? ''))[0];
  if (!newest || exemptions.some((it) => it.status.tone === 'good')) return [];
  const { ground = '', since, status } = newest;
  return [
    [
      'warn',
      `Its exemption does not apply: ${BASES[ground]}, dated ${date(since)}`,
      [`${status.label}. `, status.detail],
    ],
  ];
}

/** @type {Record<Tone, [rank: number, icon: Icon]>} */
const MARKS = { bad: [0, 'ban'], warn: [1, 'alert'], info: [2, 'check'], good: [3, 'check'], '': [3, 'check'] };

/** @param {Api.Answer} answer @param {Api.Suppression[]} optOuts the number's, if the user may see them @param {Exemption[]} exemptions */
export function facts(answer, optOuts = [], exemptions = []) {
  const all = [
    ...internal(answer, optOuts),
    ...lists(answer),
    ...inactiveExemption(exemptions),
    ...stateRules(answer),
    ...policies(answer),
    ...attemptLimit(answer),
  ];
  all.sort((a, b) => MARKS[a[0]][0] - MARKS[b[0]][0]);
  const line = (/** @type {Fact} */ [tone, text, detail]) =>
    html`<li class=${tone}>${icon(MARKS[tone][1])}<div><b>${text}</b>${hint(detail)}</div></li>`;
  return [html`<ul class="facts">${all.map(line)}</ul>`, answer.notes?.map((it) => hint(sentence(it)))];
}
