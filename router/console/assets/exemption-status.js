// Whether an exemption still counts. The API lists an EBR until it is revoked, because its period differs by list.

import { call } from './api.js';
import { date, DAY_MS, day, time } from './format.js';

/** The periods of the Telemarketing Sales Rule. */
const FEDERAL_MONTHS = { purchase_months: 18, inquiry_months: 3 };

/** The first day on which an EBR no longer counts. A month that is too short ends it on its last day. @param {string} since @param {number} months */
function endOf(since, months) {
  const [year, month, dayOfMonth] = since.split('-').map(Number);
  return Math.min(Date.UTC(year, month - 1 + months, dayOfMonth), Date.UTC(year, month + months, 0));
}

/**
 * @param {Api.Exemption} exemption @param {typeof FEDERAL_MONTHS} months @param {string[]} overdue sources whose last import is too old
 * @returns {{ tone: Tone, label: string, detail: unknown }}
 */
function statusOf({ ground, since = '', expires_at: expires, removal, source = '' }, months, overdue) {
  if (removal) return { tone: '', label: 'Ended', detail: [time(removal.removed_at), `: ${removal.reason}`] };
  const period = { purchase: months.purchase_months, inquiry: months.inquiry_months }[ground ?? ''];
  const end = Math.min(
    period === undefined ? Infinity : endOf(since, period),
    expires ? Date.parse(expires) : Infinity,
  );
  const lastDay = end === Infinity ? '' : date(new Date(end - DAY_MS / 24).toISOString());
  if (end <= Date.now()) return { tone: '', label: 'Expired', detail: `Last day: ${lastDay}` };
  if (overdue.some((it) => it.trim().toLowerCase() === source.trim().toLowerCase()))
    return { tone: 'warn', label: 'Suspended', detail: `Import a new file from ${source}` };
  if (since > day()) return { tone: '', label: 'Not yet', detail: '' };
  return { tone: 'good', label: 'Active', detail: lastDay ? `Through ${lastDay}` : 'Until revoked' };
}

/** @typedef {Api.Exemption & { status: ReturnType<typeof statusOf> }} ExemptionWithStatus */

/** @param {Api.Exemption[]} exemptions @param {AbortSignal} signal @returns {Promise<ExemptionWithStatus[]>} */
export async function withStatus(exemptions, signal) {
  if (!exemptions.length) return [];
  const [{ lists }, { exemption_sources: sources }] = await Promise.all([
    call('GET /api/v1/dnc/coverage', { signal }),
    call('GET /api/v1/dnc/settings', { signal }),
  ]);
  const months = lists.find((it) => it.registry === 'federal') ?? FEDERAL_MONTHS;
  const overdue = sources.filter((it) => it.overdue).map((it) => it.name);
  return exemptions.map((it) => ({ ...it, status: statusOf(it, months, overdue) }));
}
