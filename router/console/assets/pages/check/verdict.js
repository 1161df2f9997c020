// What a check's result comes to. Nothing else in the console decides that a number may be called.

import { writeCsv } from '../../csv.js';
import { reasonText } from '../../words.js';

/** @type {Record<string, [tone: Tone, meaning: string]>} */
export const VERDICTS = {
  CLEAR: ['good', 'You may call.'],
  LISTED: ['bad', 'Do not call.'],
  'NOT NOW': ['warn', 'Do not call now: outside calling hours.'],
  'NO CONSENT': ['warn', 'Do not call this way: it needs consent.'],
  'STATE RULE': ['warn', 'Do not call: state law may forbid this call.'],
  'AT LIMIT': ['warn', 'Do not call now: another call may exceed an attempt limit.'],
  UNKNOWN: ['warn', 'Do not call: this number could not be verified.'],
  INVALID: ['warn', 'Do not call: this is not a valid phone number.'],
  EXPIRED: ['warn', 'Do not call: check again.'],
};

/** The causes of UNKNOWN for a number that the lists allow. */
export const POLICY_CAUSES = ['outside_hours', 'no_consent', 'state_rules', 'attempt_limit'];

/**
 * CLEAR only if every field agrees and the result is fresh. A policy that only reports still keeps the console from saying CLEAR.
 * @param {Api.Answer} answer @param {boolean} fresh
 */
export function verdictOf(answer, fresh) {
  if (answer.error) return 'INVALID';
  if (answer.verdict === 'LISTED') return 'LISTED';
  const isPolicy = POLICY_CAUSES.includes(answer.unknown_cause ?? '');
  const isClear = answer.verdict === 'CLEAR' && answer.may_call === true && answer.on_dnc_list === false;
  if (!isClear && !isPolicy) return 'UNKNOWN';
  if (answer.unknown_cause === 'outside_hours' || (answer.hours && answer.hours.allowed !== true)) return 'NOT NOW';
  if (answer.unknown_cause === 'state_rules' || (answer.state_rules && answer.state_rules.allowed !== true))
    return 'STATE RULE';
  if (answer.unknown_cause === 'attempt_limit' || (answer.attempts && answer.attempts.allowed !== true))
    return 'AT LIMIT';
  if (isPolicy || (answer.consent && answer.consent.allowed !== true)) return 'NO CONSENT';
  return fresh ? 'CLEAR' : 'EXPIRED';
}

/** Whether a closure, and not the time of day, stops the call. @param {Api.Answer} answer */
export const hasClosure = ({ hours }) => hours?.reason === 'closure';

/** @param {Api.Answer} answer */
export function reasonOf(answer) {
  if (answer.error) return answer.error;
  const warnings = [
    answer.hours?.allowed === false && 'outside_hours',
    answer.consent?.allowed === false && 'no_consent',
    answer.state_rules?.allowed === false && 'state_rules',
    answer.attempts?.allowed === false && 'attempt_limit',
  ];
  const reasons = [...answer.reasons, ...(answer.verdict === 'LISTED' ? [] : warnings)];
  const text = (/** @type {string} */ reason) =>
    reason.endsWith('outside_hours') && hasClosure(answer) ? 'This area is closed to calls' : reasonText(reason);
  const texts = new Set(reasons.flatMap((reason) => (reason ? [text(reason)] : [])));
  return [...texts].join('; ') || (answer.exemption ? 'On a DNC list, but exempt' : '');
}

/** @param {string[]} asked @param {Api.Answer[]} answers @param {boolean} fresh */
export function answersAsCsv(asked, answers, fresh) {
  const rows = answers.map((answer, at) => {
    const verdict = verdictOf(answer, fresh);
    const lists = answer.evidence
      .filter((it) => it.version)
      .map((it) => `${it.registry} v${it.version} ${it.list_date}`);
    const why = [reasonOf(answer), answer.sources.join(' '), lists.join('; ')];
    return [
      asked[at],
      answer.error ? '' : answer.phone_number,
      verdict,
      verdict === 'CLEAR',
      ...why,
      answer.checked_at,
    ];
  });
  return writeCsv([
    ['input', 'phone_number', 'verdict', 'may_call', 'reason', 'listed_by', 'lists', 'checked_at'],
    ...rows,
  ]);
}
