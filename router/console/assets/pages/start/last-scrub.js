// What a missing list did to the last scrub. Only what its receipt records is stated.

import { call } from '../../api.js';
import { dateOfTime, some } from '../../format.js';
import { may } from '../../session.js';
import { hint, html } from '../../ui.js';
import { RECHECK_SOURCE } from '../scrub/use.js';

/**
 * @typedef {object} Receipt
 * @property {{ name: string }} input
 * @property {string} finished_at
 * @property {{ total: number }} rows
 * @property {Record<string, number>} blocked_by_reason
 * @property {{ reason: string, rows: number, state?: string, registry?: string }[]} [blocked_rows]
 * @property {{ rows: number, finding: Diagnostic }[]} [warnings]
 */

/** The receipt of the last scrub, or null if there is none to read. @param {AbortSignal} signal @returns {Promise<Receipt | null>} */
export async function lastScrub(signal) {
  if (!may('compliance:read')) return null;
  const { records } = await call('GET /api/v1/dnc/history', { query: { kind: 'scrub', limit: 1000 }, signal });
  const id = records.find((it) => it.state === 'finished' && it.source !== RECHECK_SOURCE)?.import_id;
  const { receipt = '' } = id ? await call('GET /api/v1/dnc/history/{id}', { path: { id }, signal }) : {};
  return receipt ? JSON.parse(receipt) : null;
}

const sum = (/** @type {{ rows: number }[]} */ entries) => entries.reduce((sum, it) => sum + it.rows, 0);

/** Such as "120 rows (12%)". It is never rounded to none or all. @param {number} rows @param {Receipt} receipt */
function share(rows, { rows: { total } }) {
  const percent = (100 * rows) / total;
  const text = percent < 1 ? 'under 1' : percent > 99 && rows < total ? 'over 99' : Math.round(percent);
  return html`<b>${some(rows, 'row')} (${text}%)</b>`;
}

/** @param {Receipt} receipt */
export const aboutScrub = ({ input, finished_at: at, rows }) =>
  hint(`Your last scrub: ${input.name}, ${some(rows.total, 'row')}, ${dateOfTime(at)}.`);

/** @param {import('./progress.js').MissingStateList} list @param {Receipt} receipt */
export function stateEffect({ state, registry }, receipt) {
  const { blocked_rows: blocked, warnings = [] } = receipt;
  const isUnchecked = (/** @type {string | undefined} */ code) => code === 'state_list_not_checked';
  const only = sum(blocked?.filter((it) => isUnchecked(it.reason) && it.state === state) ?? []);
  if (only) return ['Would unblock up to ', share(only, receipt), hint('Numbers on the list stay blocked.')];
  const warned = sum(warnings.filter(({ finding }) => isUnchecked(finding.code) && finding.params?.state === state));
  if (warned) return [share(warned, receipt), ' passed without this check, and may be on the list'];
  // A list that was added, but is empty or too old, blocks its numbers as unverified, perhaps together with others.
  if (registry) return 'Its numbers are blocked until you upload it';
  return blocked ? 'No row was blocked for this alone' : 'Not recorded: scrub again to see it';
}

/** @param {Receipt} receipt */
export function lineTypeEffect(receipt) {
  const reasons = Object.entries(receipt.blocked_by_reason).filter(([reason]) => reason.endsWith('no_consent'));
  const rows = reasons.reduce((sum, [, rows]) => sum + rows, 0);
  return rows
    ? [
        'Your last scrub blocked ',
        share(rows, receipt),
        ' for missing consent. Only landlines among them could be unblocked.',
      ]
    : 'Your last scrub blocked no row for missing consent.';
}
