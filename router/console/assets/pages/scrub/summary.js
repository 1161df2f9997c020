// The receipt of a scrub, in a call center's words.

import { is, notesOf } from '../../advice.js';
import { call } from '../../api.js';
import { count, date, listed, some, time } from '../../format.js';
import { isWarning, noteOf } from '../../notes.js';
import { folded, hint, html, link, note, row, table } from '../../ui.js';
import { FAULTS, listName, reasonText, sentence, stateFinding } from '../../words.js';

/** The reasons that make a scrub worth repeating. Leads outside of the purchased area codes are routine. */
const OUTAGES = ['stale', 'unavailable', 'restored'];

/** The page that could unblock the rows of a reason. @type {Record<string, [text: string, path: string]>} */
const FIXES = {
  not_covered: ['Go to DNC lists', '#/lists'],
  state_list_not_checked: ['See what to buy', '#/lists/buy'],
  no_consent: ['Import consents', '#/exemptions/import'],
};

/** Whether consent is not checked at all, so that a receipt cannot warn about it. @param {AbortSignal} signal */
export const skipsConsent = async (signal) => (await call('GET /api/v1/dnc/policies', { signal })).consent === 'off';

/** The main cause of UNKNOWN, and the page that fixes it. @param {Diagnostic} cause */
function remedy(cause) {
  const text = sentence(cause.message);
  if (is(cause, 'restore_unconfirmed'))
    return [text, ' Re-enter the later opt-outs, then confirm the restore. ', link('Go to Backups', '#/backups')];
  if (!is(cause, 'list_missing')) return [text, ' ', link('See what needs attention', '#/')];
  const { registry, fault } = /** @type {Record<string, string>} */ (cause.params);
  const isDatedAhead = fault === 'stale' && !cause.params?.days_too_old;
  const isPlain = registry && fault in FAULTS && !isDatedAhead;
  return [isPlain ? `The ${listName({ registry })} ${FAULTS[fault]}.` : text, ' ', link('Go to DNC lists', '#/lists')];
}

/** A receipt of release 0.4 has only reasons. @param {ScrubReceipt} receipt @returns {BlockedRows[]} */
const blockedRows = (receipt) =>
  receipt.blocked_rows ??
  Object.entries(receipt.blocked_by_reason)
    .map(([reason, rows]) => ({ label: reasonText(reason), reason, rows }))
    .sort((a, b) => b.rows - a.rows);

/** Every row of the file is in one row of this table. @param {ScrubReceipt} receipt */
function results(receipt) {
  const { clean, total } = receipt.rows;
  /** @param {BlockedRows} it */
  const bar = ({ reason, rows }) =>
    html`<svg class="share ${reason}" viewBox="0 0 100 1" preserveAspectRatio="none" aria-hidden="true">
      <rect width=${rows ? Math.max(1, (100 * rows) / total) : 0} height="1"></rect></svg>`;
  const all = [{ label: 'Clean', reason: 'clean', rows: clean }];
  // A missing list can cause two entries with one label.
  for (const entry of blockedRows(receipt)) {
    const known = all.find((it) => it.label === entry.label);
    if (known) known.rows += entry.rows;
    else all.push({ ...entry });
  }
  return table('Rows by result', total ? all : [], {
    Result: ({ label, reason }) => [label, ' ', reason in FIXES ? link(...FIXES[reason]) : ''],
    Rows: (it) => count(it.rows),
    Share: (it) => html`<span class="figure">${((100 * it.rows) / total).toFixed(1)}%</span>${bar(it)}`,
  });
}

/** The risks that need a decision. @param {ScrubReceipt} receipt @param {boolean} isUnfiltered */
function risks(receipt, isUnfiltered) {
  const has = (/** @type {string[]} */ ...codes) => receipt.warnings?.some((it) => codes.includes(it.finding.code));
  const unverified = blockedRows(receipt)
    .filter((it) => OUTAGES.includes(it.reason))
    .reduce((sum, it) => sum + it.rows, 0);
  return [
    unverified
      ? note(
          'warn',
          html`<b>${some(unverified, 'row')} could not be verified. Scrub again once this is fixed.</b>
            <p>${remedy(receipt.unknown_cause ?? { message: receipt.unknown_advice ?? '' })}</p>`,
        )
      : '',
    isUnfiltered || has('no_consent', 'no_consent_if_automated')
      ? note(
          'warn',
          html`<b>The clean rows were not filtered for consent.</b><p>The way you call may need consent that these people
            have not given. To block their rows, set “Without the required consent” to “Block the call”, and scrub again.
            ${link('Change the consent setting', '#/hours')}</p>`,
        )
      : '',
    has('state_list_not_checked', 'state_relationship_not_recognized')
      ? note(
          'warn',
          html`<b>State law may forbid calls to some clean rows.</b><p>To block them, set “Against a state rule” to “Block the
            call”, and scrub again. ${link('Change the state rule setting', '#/hours')}</p>`,
        )
      : '',
    receipt.mode === 'annotate'
      ? note('warn', 'The annotated file includes the blocked rows. Do not dial it as is.')
      : '',
    notesOf(receipt)
      .filter(isWarning)
      .map((it) => noteOf(it)),
  ];
}

/** @param {ScrubReceipt} receipt */
function details(receipt) {
  const { numbers_blanked: blanked, formulas_escaped: escaped } = receipt;
  const uncovered = Object.entries(receipt.uncovered_area_codes ?? {})
    .sort((a, b) => b[1] - a[1])
    .map(([area, many]) => `${area} (${some(many, 'number')})`);
  const checked = [...new Set(receipt.tables.flatMap((it) => it.phone_columns))];
  return [
    table('Clean rows with a warning', receipt.warnings ?? [], {
      Warning: (it) => stateFinding(it.finding),
      'Clean rows': (it) => count(it.rows),
    }),
    hint(uncovered.length && `Area codes that had no list: ${listed(uncovered, 30)}.`),
    hint(blanked && `Blanked ${some(blanked, 'blocked number')} in clean rows.`),
    hint(escaped && `Added an apostrophe to ${some(escaped, 'cell')} that a spreadsheet would run as a formula.`),
    hint(checked.length && `Checked ${checked.join(', ')} in ${receipt.input.name}.`),
    notesOf(receipt)
      .filter((it) => !isWarning(it))
      .map((it) => noteOf(it)),
    hint(receipt.limits),
  ];
}

/**
 * The clean count and its actions come first.
 * @param {{ receipt: ScrubReceipt, isUnfiltered: boolean }} result
 * @param {{ main: unknown, outcome: unknown, more: unknown }} actions `more` is folded
 */
export function summary({ receipt, isUnfiltered }, actions) {
  const { rows, valid_until: until, valid_until_reason: reason } = receipt;
  return [
    html`<div class="headline"><p><b>${some(rows.clean, 'clean row')}</b> of ${count(rows.total)}</p>${row(actions.main)}</div>`,
    actions.outcome,
    risks(receipt, isUnfiltered),
    results(receipt),
    rows.clean
      ? hint([
          until ? ['Valid until ', time(until), '. '] : '',
          sentence(reason ?? '').replace(/\d{4}-\d\d-\d\d/, date),
          ' Later opt-outs are not covered.',
        ])
      : '',
    folded('Details and other files', row(actions.more), details(receipt)),
  ];
}
