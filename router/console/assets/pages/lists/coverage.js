// The coverage of a list by state, with each state's area codes on demand.

import { date, some } from '../../format.js';
import { placeName } from '../../places.js';
import { badge, empty, folded, hint, html } from '../../ui.js';

const nameOf = (/** @type {Api.RegionCoverage} */ it) => (it.region ? placeName(it.region) : 'Toll-free and other');

/** @param {Api.RegionCoverage} region */
function state(region) {
  const { current, expired, missing } = region;
  const total = current.length + expired.length + missing.length;
  const summary = expired.length
    ? badge('bad', `${expired.length} expired`)
    : badge(current.length === total ? 'good' : '', `${current.length} of ${total}`);
  const codes = (/** @type {string} */ label, /** @type {string[]} */ areas) =>
    areas.length ? html`<p><span class="hint">${label}:</span> ${areas.join(', ')}</p>` : '';
  return html`<li><details><summary><span>${nameOf(region)}</span>${summary}</summary>
    ${codes('Current', current)}${codes('Expired', expired)}${codes('Not loaded', missing)}</details></li>`;
}

/** @param {Api.RegionCoverage[]} regions */
const states = (regions) =>
  html`<ul class="states">${regions.sort((a, b) => nameOf(a).localeCompare(nameOf(b))).map(state)}</ul>`;

/** @param {Api.ListCoverage} list */
export function coverage(list) {
  const loaded = list.regions.filter((it) => it.current.length || it.expired.length);
  const others = list.regions.filter((it) => !loaded.includes(it));
  if (!list.regions.length && list.covers_everywhere)
    return hint(`The list dated ${date(list.oldest_list_date)} covers all area codes.`);
  const consequence = ['federal', 'state'].includes(list.type)
    ? 'Numbers in an area code that is expired or not loaded cannot be verified, so they are blocked.'
    : '';
  return [
    loaded.length
      ? [hint(`Area codes with a current list. Select a state to see them. ${consequence}`), states(loaded)]
      : empty('No area code is covered yet', `Upload this list to cover them. ${consequence}`),
    others.length
      ? folded(`Not loaded: ${some(others.length, 'state or territory', 'states and territories')}`, states(others))
      : '',
  ];
}
