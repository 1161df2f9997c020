// The console's own words for the API's errors and notes, by their codes. It never reads a message, which may be reworded.

import { date, listed } from './format.js';
import { listName, sentence } from './words.js';

/** @typedef {Partial<Record<Reason, string | ((params: Record<string, any>) => string)>>} Wordings */

const forceExemption = 'Ask the person who runs dnc to force this exemption.';

/** Sentences that follow the message. Those for the preview grid are in upload/advice.js. @type {Wordings} */
const ADVICE = {
  list_date_missing: 'Enter it in “List date”.',
  list_date_in_future: 'Enter it in “List date”.',
  coverage_missing: 'To do so, enter them in “Area codes covered”, or select “Covers all area codes”.',
  area_codes_required: 'Enter them in “Area codes covered”.',
  invalid_default_country: 'Correct “Default country code”.',
  exemption_before_opt_out: forceExemption,
  exemption_before_revocation: forceExemption,
  exemption_withdrawn: forceExemption,
  replacement_suspicious: 'Ask the person who runs dnc to force it.',
  withdrawals_not_applied: 'The person who runs dnc can apply them alone.',
  exemption_expired: 'You can revoke it under Exemptions.',
  only_deletions: 'Ask the person who runs dnc to load this file.',
  area_codes_unconfirmed: 'The person who runs dnc can force it.',
  additions_lost: 'Upload them with “Add to the current list”.',
  subscription_undecided: 'To subscribe it, select Lists.',
  results_not_kept: 'Scrub the file again for new results.',
  legal_hold: 'The hold is on the page Evidence.',
};

/** Sentences that replace the message. @type {Wordings} */
const MESSAGES = {
  line_types_missing:
    'Every number counts as wireless, because the tenant is not subscribed to a current list of line types. You can add them under DNC lists.',
  list_unchanged: (it) =>
    `This file is identical to the list dated ${date(it.date)}, or to a part of it, so it keeps that date. Download the current list.`,
  no_final_line_ending: 'A file has no final line ending, so the download may have been cut off.',
  list_may_be_incomplete: ({ areas }) =>
    `The list may be incomplete: it has no number in exchanges 900 to 999 of area code ${listed(areas)}, as if the download was cut off. Missing numbers show as safe to call, so download the file again and compare its size.`,
  federal_coverage_gap: ({ registry }) =>
    `Numbers in other area codes are blocked until the ${listName({ registry })} covers them.`,
};

/** The labels of the API's fields. @type {Record<string, string>} */
const FIELDS = {
  recovery_file: 'The file',
  smtp_url: '“Mail server”',
  webhook_url: '“Chat webhook URL”',
  heartbeat_url: '“Heartbeat URL”',
  phone_number: 'Phone number',
  since: 'Date',
  requested_at: 'Request date',
  added_by: 'Your name',
};

/** The same for the optional fields. @type {Record<string, string>} */
const OPTIONAL_FIELDS = {
  list_date: '“List date”',
  covers: '“Area codes covered”',
  everywhere: '“Covers all area codes”',
  default_country: '“Default country code”',
  header_row: '“Header row”',
};

/** @param {Wordings} wordings @param {unknown} code @param {Diagnostic['params']} params */
function wording(wordings, code, params = {}) {
  const found = wordings[/** @type {Reason} */ (code)] ?? '';
  return typeof found === 'string' ? found : found(params);
}

/** The codes of a diagnostic's causes, and its own. @param {Partial<Diagnostic>} it */
const codesOf = ({ code, params }) => [params?.causes, params?.cause, code].flat().filter(Boolean).map(String);

/** Whether a diagnostic or a cause has one of these codes. @param {Partial<Diagnostic>} it @param {Reason[]} codes */
export const is = (it, ...codes) => codes.some((code) => codesOf(it).includes(code));

/**
 * A diagnostic in full sentences, with advice.
 * @param {Diagnostic} it @param {Wordings} own a page's own advice @param {string} otherwise for a code that has none
 */
export function explainedWith(it, own = {}, otherwise = '') {
  const message = wording(MESSAGES, it.code, it.params) || sentence(it.message.replace(/^WARNING: /, ''));
  const advice = codesOf(it).map((code) => wording(own, code, it.params) || wording(ADVICE, code, it.params));
  return `${message} ${[...new Set(advice)].filter(Boolean).join(' ') || otherwise}`.trim();
}

/** The same with only the common advice. @param {Diagnostic} it */
export const explained = (it) => explainedWith(it);

/** The same for a rejected row. @param {{ diagnostic?: Diagnostic | null, reason?: string, error: string }} row @param {Wordings} [own] */
export function rowProblem({ diagnostic, reason, error }, own) {
  if (!diagnostic) return explainedWith({ code: reason, message: error }, own);
  const field = String(diagnostic.params?.field);
  return explainedWith({ ...diagnostic, message: diagnostic.message.replace(field, FIELDS[field] ?? field) }, own);
}

/**
 * The notes of a response. During an upgrade, an older router may send only their text.
 * @param {{ diagnostics?: Api.Diagnostic[], notes?: string[] }} response @returns {Diagnostic[]}
 */
export const notesOf = ({ diagnostics, notes = [] }) =>
  diagnostics ?? notes.map((message) => ({ code: 'unspecified', message }));

/** An error of the API, with its field under the form's label. @param {Partial<Api.Problem>} problem @returns {Diagnostic} */
export function diagnosticOf({ reason, params, message, detail, errors, status }) {
  const label = { ...FIELDS, ...OPTIONAL_FIELDS }[String(params?.field)];
  const text = label && errors?.length === 1 ? `${label}: ${errors[0].detail}` : (message ?? detail);
  return { code: reason, params, message: text ?? `the server returned status ${status}` };
}
