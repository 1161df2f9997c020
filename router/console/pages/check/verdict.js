// What an answer comes to. Nothing else in the console decides that a number may be called.

import { writeCsv } from '../../csv.js';
import { words } from '../../format.js';

/** @type {Record<string, [tone: Tone, meaning: string]>} */
export const VERDICTS = {
  CLEAR: ['good', 'No list, opt-out or rule blocks this number.'],
  LISTED: ['bad', 'Do not call.'],
  UNKNOWN: ['warn', 'Do not call: this number could not be verified.'],
  INVALID: ['warn', 'Do not call: this is not a valid phone number.'],
  EXPIRED: ['warn', 'Do not call: check again.'],
};

/** CLEAR only if each field that speaks of it says so, and the answer is fresh. @param {Api.Answer} answer @param {boolean} fresh */
export function verdictOf(answer, fresh) {
  if (answer.error) return 'INVALID';
  if (answer.verdict === 'LISTED') return 'LISTED';
  if (answer.verdict !== 'CLEAR' || answer.may_call !== true || answer.on_dnc_list !== false) return 'UNKNOWN';
  return fresh ? 'CLEAR' : 'EXPIRED';
}

/** @param {Api.Answer} answer */
export const reasonOf = (answer) =>
  answer.error ?? (answer.exemption ? `exemption: ${answer.exemption.ground}` : answer.reasons.map(words).join(', '));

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
