// Can we call right now? It says yes only if a list is current, nothing blocks checks, and the hours are open somewhere.

import { call } from '../../api.js';
import { listed, some, time } from '../../format.js';
import { placeName } from '../../places.js';
import { may } from '../../session.js';
import { html, status } from '../../ui.js';
import { ruleText } from '../../words.js';
import { areaCodes, regionsWith } from '../lists/age.js';

/** @typedef {{ region: string, hours: Api.CallingHours }} StateHours */

/** The findings that keep all numbers, or some, from being verified. */
const OUTAGES = ['cluster_down', 'tenant_suspended'];
const GAPS = ['list_expired', 'list_missing', 'list_incomplete', 'registry_disabled'];

const national = (/** @type {Api.ListCoverage[]} */ lists) => lists.filter((it) => it.type === 'federal');

/**
 * The calling hours of each covered state, by a fictional number there. This is no check, and is not recorded.
 * @param {AbortSignal} signal @param {Api.ListCoverage[]} lists @returns {Promise<StateHours[]>}
 */
export async function hoursByState(signal, lists) {
  const regions = national(lists).flatMap((list) => regionsWith(list, 'current'));
  const all = [];
  for (const { region, current } of may('dnc:check') ? regions.filter((it) => it.region) : []) {
    const options = { path: { phone: `${current[0]}5550100` }, signal };
    all.push({ region, hours: await call('GET /api/v1/dnc/hours/{phone}', options) });
  }
  return all;
}

/** @param {StateHours[]} closed */
function closedText(closed) {
  const opens = closed.flatMap(({ hours }) => hours.next_allowed ?? []).sort()[0];
  const rule = closed.length === 1 && closed[0].hours.rule;
  const where = listed(closed.map((it) => placeName(it.region)));
  return html`<p>${rule && closed[0].hours.rule_place === closed[0].region ? ruleText(rule) : `Calling hours are closed in ${where}.`}
    ${opens ? [closed.length > 1 ? 'The first of them opens ' : 'Calling hours open ', time(opens), '.'] : ''}</p>`;
}

/**
 * @param {{ lists: Api.ListCoverage[], findings: Api.Finding[], settings: Api.TenantSettings, isSetUp: boolean }} facts
 * @param {StateHours[] | undefined} hours undefined while they are not known
 */
export function readiness({ lists, findings, settings, isSetUp }, hours) {
  const has = (/** @type {string[]} */ codes) =>
    findings.some((it) => codes.includes(it.code) && it.severity !== 'info');
  const areas = national(lists).flatMap((list) => areaCodes(list, 'current'));
  const no = (/** @type {string} */ why) => status('bad', 'ban', "You can't call right now", html`<p>${why}</p>`);
  if (settings.suspended) return no(`Your account is suspended: ${settings.suspended}.`);
  if (has(OUTAGES)) return no('Part of the service is down, so numbers cannot be verified.');
  if (!areas.length && settings.requires.federal) {
    const isExpired = national(lists).some((it) => it.state === 'expired');
    return no(`Your National DNC list ${isExpired ? 'has expired' : 'is not loaded'}, so no number can be verified.`);
  }

  const closed = hours?.filter((it) => !it.hours.allowed) ?? [];
  const covered = areas.length ? `Your National DNC list is current for ${some(areas.length, 'area code')}.` : '';
  const lacksStateList = has(['state_list_missing']);
  const details = [
    html`<p>${covered} ${has(GAPS) ? 'Some numbers are blocked because a list is expired or missing.' : ''}</p>`,
    lacksStateList ? html`<p>A state that you cover keeps its own DNC list, and it is not loaded.</p>` : '',
    closed.length ? closedText(closed) : '',
  ];
  if (closed.length && closed.length === hours?.length)
    return status('warn', 'clock', 'Not right now: calling hours are closed', details);
  if (!isSetUp) {
    const why = html`<p>Your company has not said how it calls, so the strictest rules for hours and consent apply.</p>`;
    return status('warn', 'alert', 'Finish setup before you call', why, details);
  }
  if (has(GAPS) || lacksStateList) return status('warn', 'alert', 'You can call, but not everywhere', details);
  if (!hours?.length) return status('info', 'check', 'Your lists are current', details);
  return status(
    'good',
    'check',
    closed.length
      ? `You can call in ${hours.length - closed.length} of ${hours.length} states`
      : 'You can call right now',
    details,
  );
}
