// The receipt of a scrub, in a call center's words.

import { is } from '../../advice.js';
import { call } from '../../api.js';
import { capitalized, count, listed, some, time } from '../../format.js';
import { hint, html, link, note, table, tiles } from '../../ui.js';
import { FAULTS, listName, reasonText, sentence, stateFinding } from '../../words.js';

/** Whether consent is not checked at all, so that a receipt cannot warn about it. @param {AbortSignal} signal */
export const skipsConsent = async (signal) => (await call('GET /api/v1/dnc/policies', { signal })).consent === 'off';

/** The main cause of UNKNOWN, and the page that fixes it. @param {Diagnostic} cause */
function remedy(cause) {
  const text = sentence(cause.message);
  if (is(cause, 'no_consent'))
    return [
      text,
      " Import your consents, or name the calls' brand or technology. ",
      link('Go to Exemptions', '#/exemptions'),
    ];
  if (is(cause, 'state_list_not_checked')) return [text, ' ', link('Go to DNC lists', '#/lists')];
  if (is(cause, 'restore_unconfirmed'))
    return [text, ' Re-enter the later opt-outs, then confirm the restore. ', link('Go to Backups', '#/backups')];
  if (!is(cause, 'list_missing')) return [text, ' ', link('See what needs attention', '#/')];
  const { registry, fault } = /** @type {Record<string, string>} */ (cause.params);
  const isDatedAhead = fault === 'stale' && !cause.params?.days_too_old;
  const isPlain = registry && fault in FAULTS && !isDatedAhead;
  return [isPlain ? `The ${listName({ registry })} ${FAULTS[fault]}.` : text, ' ', link('Go to DNC lists', '#/lists')];
}

/** @param {{ receipt: ScrubReceipt, isUnfiltered: boolean }} result */
export function summary({ receipt, isUnfiltered }) {
  const { rows, numbers_unknown: unknown, numbers_blanked: blanked, formulas_escaped: escaped } = receipt;
  const reasons = Object.entries(receipt.blocked_by_reason).sort((a, b) => b[1] - a[1]);
  const lists = Object.entries(receipt.blocked_by_list ?? {}).sort((a, b) => b[1] - a[1]);
  const uncovered = Object.entries(receipt.uncovered_area_codes ?? {})
    .sort((a, b) => b[1] - a[1])
    .map(([area, many]) => `${area} (${some(many, 'number')})`);
  const checked = new Set(receipt.tables.flatMap((it) => it.phone_columns));
  const { warnings = [] } = receipt;
  const has = (/** @type {string[]} */ ...codes) => warnings.some((it) => codes.includes(it.finding.code));
  const validity = receipt.valid_until
    ? ['Valid until ', time(receipt.valid_until), '.']
    : 'No expiration date was reported.';
  return [
    unknown
      ? note(
          'warn',
          html`<b>Do not call ${some(unknown, 'number')} that could not be verified (UNKNOWN).</b><p>${remedy(receipt.unknown_cause ?? { message: receipt.unknown_advice ?? '' })}</p>`,
        )
      : '',
    uncovered.length ? note('warn', `Area codes that had no list: ${listed(uncovered, 30)}.`) : '',
    rows.clean ? '' : note('warn', 'No row is clean, so there is nothing to dial.'),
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
    tiles({ 'Clean rows': count(rows.clean), 'Blocked rows': count(rows.blocked), 'Total rows': count(rows.total) }),
    table('Clean rows with a warning', warnings, {
      Warning: (it) => stateFinding(it.finding),
      'Clean rows': (it) => count(it.rows),
    }),
    table('Blocked rows by reason', reasons, {
      Reason: ([reason]) => reasonText(reason),
      Rows: ([, many]) => count(many),
    }),
    table('Blocked rows by list', lists, {
      List: ([name]) => capitalized(name.replace(/^(\S+) list$/, (_, registry) => listName({ registry }))),
      Rows: ([, many]) => count(many),
    }),
    rows.excluded ? hint(`The file's own columns excluded ${some(rows.excluded, 'row')} (EXCLUDED).`) : '',
    note('info', html`<b>${validity}</b> ${sentence(receipt.valid_until_reason ?? '')} ${receipt.limits}`),
    receipt.mode === 'annotate'
      ? note('warn', 'The annotated file includes the blocked rows. Do not dial it as is.')
      : '',
    blanked ? hint(`Blanked ${some(blanked, 'blocked number')} in clean rows.`) : '',
    escaped ? hint(`Added an apostrophe to ${some(escaped, 'cell')} that a spreadsheet would run as a formula.`) : '',
    [...new Set(receipt.notes)].map((it) => hint(sentence(it))),
    hint(`Checked ${[...checked].join(', ')} in ${receipt.input.name}.`),
  ];
}
