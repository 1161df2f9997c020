// The console's own words for the API's errors and notes, by their codes. It never reads a message, which may be reworded.

import { date, listed } from './format.js';
import { listName, sentence } from './words.js';

/** @typedef {Partial<Record<Reason, string | ((params: Record<string, any>) => string)>>} Wordings */

const phoneColumns = 'Use “Phone columns”. Every row is then read, whatever a flag or status column says.';
const ignoredColumns = 'Use “Columns to ignore” under More options.';
const chooseMeanings = 'Choose the meaning of each column under “More options”, and select Preview.';
const forceExemption = 'Ask the person who runs dnc to force this exemption.';

/** Advice that names an optional field of the form. @type {Wordings} */
const OPTIONS = {
  unknown_format: phoneColumns,
  unclear_rows: phoneColumns,
  phone_column_not_found: phoneColumns,
  phone_column_unclear: phoneColumns,
  number_in_unread_column: phoneColumns,
  list_date_missing: 'Enter it in “List date”.',
  list_date_in_future: 'Enter it in “List date”.',
  coverage_missing: 'To do so, enter them in “Area codes covered”, or select “Covers all area codes”.',
  area_codes_required: 'Enter them in “Area codes covered”.',
  invalid_default_country: 'Correct “Default country code”.',
  invalid_column_mapping: 'Correct the column name under More options.',
  column_missing: ({ field }) => `To do so, enter ${field}=NAME in “Column meanings” under More options.`,
  brand_column_unused: ({ column }) => `To do so, enter brand=${column} in “Column meanings” under More options.`,
  date_column_unused: ({ column }) => `To do so, enter ${column} in “Request date column” under More options.`,
  ignored_column_not_found: ignoredColumns,
  several_brand_columns: ignoredColumns,
  unknown_columns: chooseMeanings,
  unknown_columns_without_brand: `${chooseMeanings} If a column names the seller, choose “Brand” for it.`,
  basis_missing: 'Choose the basis in “Dates in the file are”.',
  date_column_missing: 'Choose the basis in “Dates in the file are”.',
  basis_without_date_column: 'Set “Dates in the file are” to “As the columns say”, and delete any basis column.',
};

/** Sentences that follow the message. @type {Wordings} */
const ADVICE = {
  ...OPTIONS,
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
  legal_hold: 'The hold is in the settings of the audit log.',
};

/** Sentences that replace the message. @type {Wordings} */
const MESSAGES = {
  line_types_missing:
    'Every number counts as wireless, because the tenant is not subscribed to a current list of line types. You can add them under DNC lists.',
  list_unchanged: (it) =>
    `This file is identical to the list dated ${date(it.date)}, so it keeps that date. Download the current list. If it really has not changed, the person who runs dnc can confirm that.`,
  no_final_line_ending: 'A file has no final line ending, so the download may have been cut off.',
  list_may_be_incomplete: ({ areas }) =>
    `The list may be incomplete: it has no number in exchanges 900 to 999 of area code ${listed(areas)}, as if the download was cut off. Missing numbers show as safe to call, so download the file again and compare its size.`,
  federal_coverage_gap: ({ registry }) =>
    `Numbers in other area codes are blocked until the ${listName({ registry })} covers them.`,
};

/** The labels of the API's fields. @type {Record<string, string>} */
const FIELDS = {
  phone_number: 'Phone number',
  since: 'Date',
  requested_at: 'Request date',
  added_by: 'Your name',
};

/** The same for the fields under More options. @type {Record<string, string>} */
const OPTIONAL_FIELDS = {
  list_date: '“List date”',
  covers: '“Area codes covered”',
  everywhere: '“Covers all area codes”',
  default_country: '“Default country code”',
  csv_column: '“Phone columns”',
  column: '“Column meanings”',
  ignore_column: '“Columns to ignore”',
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

/** A diagnostic in full sentences, with advice. @param {Diagnostic} it */
export const explained = (it) =>
  [
    wording(MESSAGES, it.code, it.params) || sentence(it.message.replace(/^WARNING: /, '')),
    ...new Set(codesOf(it).map((code) => wording(ADVICE, code, it.params))),
  ]
    .filter(Boolean)
    .join(' ');

/** The same for a rejected row. @param {{ diagnostic?: Diagnostic | null, reason?: string, error: string }} row */
export function rowProblem({ diagnostic, reason, error }) {
  if (!diagnostic) return explained({ code: reason, message: error });
  const field = String(diagnostic.params?.field);
  return explained({ ...diagnostic, message: diagnostic.message.replace(field, FIELDS[field] ?? field) });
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

/** Whether an error is resolved under More options. @param {Partial<Api.Problem>} problem */
export const namesOption = ({ reason, params }) =>
  codesOf({ code: reason, params }).some((code) => code in OPTIONS) || String(params?.field) in OPTIONAL_FIELDS;
