// Advice for the errors and notes of a file, in terms of the preview's controls.

import { diagnosticOf, explainedWith } from '../advice.js';
import { Failure } from '../api.js';

const ONLY_ROWS = '“Only rows where this is…”';
const decide = `In the menu above the column, choose ${ONLY_ROWS} or “Ignore this column”.`;
const decideEach = `In the menu above each column marked “Needs a decision”, choose its meaning, ${ONLY_ROWS} or “Ignore this column”.`;
const choosePhones = 'In the menus above the columns, mark the phone numbers that count, and ignore the others.';
const chooseMeaning = 'Use the menu above the column. If the column names are wrong, correct “Header row”.';
const chooseAgain = 'Correct the menus and “Reading options”, or drop the file again to start over.';
const chooseLayout = 'Choose another “Saved layout”, or “None”.';
const chooseSheet = 'You can choose one in “Sheet”.';
const chooseOrder = 'If the date is right, set “Date order”.';
const chooseZone = 'Choose it in “Time zone”.';
const setCountry = 'For numbers of another country, set “Default country code”.';
const ignoreOne = 'Choose “Ignore this column” in the menu above it.';

/** @type {import('../advice.js').Wordings} */
export const GRID_ADVICE = {
  action_column: decide,
  unclear_rows: decide,
  unclear_flag: decide,
  removal_not_approved: decide,
  yes_no_column_undecided: decide,
  yes_no_column_unused: `If one should, choose ${ONLY_ROWS} in the menu above it.`,
  direction_unknown: `To leave them out, choose ${ONLY_ROWS} above a column that tells them apart.`,
  no_matching_rows: `Change the values under ${ONLY_ROWS}.`,
  do_not_call_column_unclear: decideEach,
  unknown_columns: decideEach,
  unknown_columns_without_brand: decideEach,
  flag_overruled: 'If that column is not about calls, choose “Ignore this column” above it.',
  call_log_times_differ: 'Undo that import in History, then upload this file again.',
  call_notes_unread: 'After reading them, choose “Mark as read” in the Report.',
  consent_notes_unread: 'After reading them, choose “Mark as read” in the Report.',
  notes_unread: 'If a column never has requests, choose “Ignore this column” above it.',
  skipped_consents_active:
    'To end them, import the whole file with “Withdraw this system’s exemptions that are not in the file”, under “More options”.',
  rows_differ: `If only some count, choose ${ONLY_ROWS} in the menu above it.`,
  rows_withheld: 'If that column does not matter, choose “Ignore this column” above it.',
  opt_outs_for_all_brands:
    'To limit them, first declare all of your brands. Then write each cell as “brand NAME”, and choose “Applies to” in the menu above the column.',
  opt_outs_outrank_consent: 'If they have opted in again, remove them from your internal DNC list.',
  opt_ins_reversed:
    'If the file is a log of past requests, undo this import. Then repeat it with “Skip people who opted in again later”.',
  calls_changed: 'To correct them, undo the earlier import in History.',
  rows_marked_do_not_call: 'If that column is not about calls, choose “Ignore this column” above it.',
  do_not_call_column_unused: 'To block those rows, select “Also apply opt-in, consent and status columns”.',
  unknown_format: choosePhones,
  phone_column_not_found: choosePhones,
  phone_column_unclear: choosePhones,
  other_direction_unread: choosePhones,
  phone_column_without_flag: choosePhones,
  consent_phone_unclear: choosePhones,
  number_in_unread_column: choosePhones,
  column_missing: chooseMeaning,
  answer_column_missing: chooseMeaning,
  header_missing: chooseMeaning,
  date_column_missing: 'Choose “Purchase date”, “Inquiry date” or “Consent date” in the menu above the dates.',
  opt_in_date_unused: 'To do so, choose “Opt-in date” in the menu above it.',
  brand_column_unused: 'To do so, choose “Brand” in the menu above it.',
  looks_like_customers: 'Only if you are sure, choose “Ignore this column” in the menu above it.',
  refusals_ignored: `Choose ${ONLY_ROWS} in the menu above it.`,
  do_not_call_without_opt_out: 'To do so, drop this file on the page of your internal DNC list.',
  several_brand_columns: ignoreOne,
  duplicate_column: ignoreOne,
  basis_missing: 'Choose it in “Basis of the dates”.',
  basis_without_date_column: 'Set “Basis of the dates” to “As the columns say”, and ignore any basis column.',
  invalid_column_mapping: chooseAgain,
  ignored_column_not_found: chooseAgain,
  invalid_row_filter: chooseAgain,
  invalid_layout: chooseAgain,
  layout_not_found: chooseLayout,
  layout_mismatch: chooseLayout,
  second_header: 'To read only the second table, enter its line in “Header row”.',
  number_in_skipped_line: 'Check “Header row”.',
  several_tables: chooseSheet,
  mixed_audience: chooseSheet,
  sheet_not_found: chooseSheet,
  sheet_not_a_table: 'You can also choose another in “Sheet”.',
  ambiguous_date: 'Set “Date order”.',
  invalid_date: chooseOrder,
  mixed_date_formats: chooseOrder,
  time_zone_missing: chooseZone,
  invalid_time_zone: chooseZone,
  too_many_digits: 'If the numbers start with digits for an outside line, enter those in “Dial prefix”.',
  ambiguous_country_code: setCountry,
  country_code_missing: setCountry,
  is_registry_list: 'Load it under DNC lists.',
  unknown_change_list: 'Load a list under DNC lists.',
  unpacking_interrupted: 'Select “Preview again”.',
  import_not_recorded: 'It will not appear in History, and cannot be undone as a whole.',
};

/** @param {Diagnostic} it */
export const explainedInGrid = (it) => explainedWith(it, GRID_ADVICE);

const READING_OPTION =
  /“(Header row|Dial prefix|Default country code|Date order|Sheet|Saved layout|Basis of the dates)”/;

/** Whether the advice for a diagnostic names one of the reading options. @param {Diagnostic} it */
export const needsReadingOption = (it) => READING_OPTION.test(explainedInGrid({ ...it, message: '' }));

/** Throws a failure again, with this advice if the file was refused. @param {unknown} error @returns {never} */
export function advised(error) {
  if (!(error instanceof Failure) || !error.problem.reason || error.problem.status === 403) throw error;
  const it = diagnosticOf(error.problem);
  const otherwise = it.params?.file ? 'Correct the file or export it again as CSV, then drop it here.' : '';
  throw new Failure(explainedWith(it, GRID_ADVICE, otherwise), error.problem);
}
