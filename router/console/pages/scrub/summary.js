// The receipt of a scrub, in a call center's words.

import { count, some, time, words } from '../../format.js';
import { hint, html, note, table, tiles } from '../../ui.js';

/** @type {Record<string, string>} */
const REASONS = {
  consumer_opt_out: 'Asked not to be called',
  internal_suppression: 'On your internal DNC list',
  litigation_list: 'Known litigator',
  matched_suppression_rule: 'Blocked by one of your rules',
  state_dnc_registry: 'On a state DNC list',
  federal_dnc_registry: 'On the National DNC list',
  wireless_list: 'Wireless number',
  partner_list: "On a partner's DNC list",
  not_covered: "Can't verify: a required DNC list is missing",
  stale: "Can't verify: a DNC list has expired",
  unavailable: "Can't verify: part of the service was unavailable",
  restored: "Can't verify: the service was restored from a backup",
  invalid: 'Invalid phone number or unreadable row',
  no_number: 'No phone number',
};

/** @param {ScrubReceipt} receipt */
export function summary(receipt) {
  const { rows, numbers_unknown: unknown, numbers_blanked: blanked, formulas_escaped: escaped } = receipt;
  const reasons = Object.entries(receipt.blocked_by_reason).sort((a, b) => b[1] - a[1]);
  const checked = new Set(receipt.tables.flatMap((it) => it.phone_columns));
  const validity = receipt.valid_until
    ? `Valid until ${time(receipt.valid_until)}.`
    : 'No expiration date was reported.';
  return [
    unknown
      ? note(
          'warn',
          html`<b>Do not call ${some(unknown, 'number')} that could not be verified (UNKNOWN).</b><p>${receipt.unknown_advice}</p>`,
        )
      : '',
    tiles({ 'Clean rows': count(rows.clean), 'Blocked rows': count(rows.blocked), 'Total rows': count(rows.total) }),
    table('Blocked rows by reason', reasons, {
      Reason: ([reason]) => REASONS[reason] ?? words(reason),
      Rows: ([, many]) => count(many),
    }),
    note('info', html`<b>${validity}</b> ${receipt.limits}`),
    receipt.mode === 'annotate'
      ? note('warn', 'The annotated file includes the blocked rows. Do not dial it as is.')
      : '',
    blanked ? hint(`Blanked ${some(blanked, 'blocked number')} in clean rows.`) : '',
    escaped ? hint(`Added an apostrophe to ${some(escaped, 'cell')} that a spreadsheet would run as a formula.`) : '',
    receipt.notes.map(hint),
    hint(`Checked ${[...checked].join(', ')} in ${receipt.input.name}. Scrub ID: ${receipt.scrub_id}`),
  ];
}
