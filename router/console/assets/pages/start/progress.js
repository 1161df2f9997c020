// The steps of the first run, and which are done. That is read from the cluster, so everyone sees the same.

import { call } from '../../api.js';
import { statesWithoutList } from '../../places.js';
import { may, session } from '../../session.js';

export const STEPS = [
  { id: 'federal', title: 'Load the National DNC list', isRequired: true },
  { id: 'states', title: 'Load state DNC lists', isRequired: false },
  { id: 'optOuts', title: 'Import your existing opt-outs', isRequired: false },
  { id: 'customers', title: 'Import your customers', isRequired: false },
  { id: 'hours', title: 'Set calling hours and consent', isRequired: true },
  { id: 'dialer', title: 'Connect your dialer', isRequired: false },
  { id: 'scrub', title: 'Scrub your first lead file', isRequired: false },
];

/** Whether the tenant has said how it calls. @param {Api.CallDefaults[]} defaults */
export const hasTechnology = (defaults) => defaults.some((it) => !it.campaign && it.technology);

const hasFederal = (/** @type {Api.ListCoverage[]} */ lists) =>
  lists.some((it) => it.type === 'federal' && it.state !== 'missing');

/** @param {AbortSignal} signal */
async function hasDialer(signal) {
  const { keys = [] } = may('keys:admin') ? await call('GET /api/v1/dnc/keys', { signal }) : {};
  return keys.some((it) => it.role === 'telephony' && it.state === 'live' && it.name.startsWith('dialer'));
}

/** A cluster that keeps no history knows of no scrub. @param {AbortSignal} signal */
async function hasScrubbed(signal) {
  if (session.hasScrubbed) return true;
  const query = { kind: 'scrub', limit: 1 };
  const page = await call('GET /api/v1/dnc/history', { query, signal }).catch(() => undefined);
  return Boolean(page?.records.length);
}

/** @typedef {{ state: string, registry?: string }} MissingStateList */

/** The states whose list is not added, or not loaded. @param {AbortSignal} signal @returns {Promise<MissingStateList[]>} */
export async function missingStateLists(signal) {
  const [{ lists }, { findings }] = await Promise.all([
    call('GET /api/v1/dnc/coverage', { signal }),
    call('GET /api/v1/dnc/findings', { signal }),
  ]);
  const unloaded = lists.filter((it) => it.type === 'state' && it.state !== 'current');
  return [
    ...unloaded.map(({ registry, regions, jurisdiction }) => ({ state: regions[0]?.region ?? jurisdiction, registry })),
    ...findings.flatMap(statesWithoutList).map((state) => ({ state })),
  ];
}

/** @param {AbortSignal} signal @returns {Promise<Record<string, boolean>>} */
export async function progress(signal) {
  const [{ lists }, activity, { exemptions, cursor }, { defaults }, dialer, states, scrub] = await Promise.all([
    call('GET /api/v1/dnc/coverage', { signal }),
    call('GET /api/v1/dnc/activity', { signal }),
    call('GET /api/v1/dnc/exemptions', { query: { limit: 1 }, signal }),
    call('GET /api/v1/dnc/policies', { signal }),
    hasDialer(signal),
    missingStateLists(signal),
    hasScrubbed(signal),
  ]);
  const federal = hasFederal(lists);
  return {
    federal,
    states: federal && !states.length,
    optOuts: activity.active_opt_outs > 0,
    customers: exemptions.length > 0 || Boolean(cursor),
    hours: hasTechnology(defaults),
    dialer,
    scrub,
  };
}

/** Get started is done with its required steps and a first scrub or dialer key. @param {AbortSignal} signal */
export async function needsSetup(signal) {
  if (!hasTechnology((await call('GET /api/v1/dnc/policies', { signal })).defaults)) return true;
  if (!hasFederal((await call('GET /api/v1/dnc/coverage', { signal })).lists)) return true;
  return !(await hasScrubbed(signal)) && !(await hasDialer(signal));
}
