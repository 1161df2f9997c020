// The states whose own DNC list is missing, and where to buy it.

import { call } from '../../api.js';
import { changes } from '../../changes.js';
import { placeName } from '../../places.js';
import { may } from '../../session.js';
import { button, hint, html, link, shown, table } from '../../ui.js';
import { sellerOf } from '../lists/states.js';
import { aboutScrub, stateEffect } from './last-scrub.js';
import { missingStateLists } from './progress.js';

/** @param {Page} page @param {Shown<import('./last-scrub.js').Receipt | null>} scrub */
export default function stateLists(page, scrub) {
  const missing = page.load(missingStateLists);
  const change = changes(page, () => missing.refresh());

  /** @param {string} state */
  function add(state) {
    const text = 'Get the file first. Once you add the list, numbers in this state are blocked until you upload it.';
    change.ask({ title: `Add the ${placeName(state)} DNC list?`, text, action: 'Add list' }, async () => {
      const json = { name: state.slice(3).toLowerCase(), type: 'state', jurisdiction: state };
      await call('POST /api/v1/dnc/registries', { json, seconds: 60 });
      return link('Upload its file', '#/lists', { handover: json.name });
    });
  }

  /** @param {import('./progress.js').MissingStateList} it */
  function action({ state, registry }) {
    if (!may('dnc:write', 'cluster-wide')) return hint('Ask the person who runs dnc to load it.');
    if (registry) return link('Upload the list', '#/lists', { handover: registry, style: 'button' });
    return button('Add the list', () => add(state), `for ${placeName(state)}`);
  }

  const view = (receipt = scrub.value) => [
    html`<p>Some states keep their own DNC list, which you need in addition to the national one.</p>`,
    change.view(),
    shown(missing, (rows) =>
      table(
        'Missing state lists',
        rows,
        {
          State: (it) => html`<b>${placeName(it.state)}</b>`,
          'Where to buy it': (it) => sellerOf(it.state),
          ...(receipt && { 'In your last scrub': (it) => stateEffect(it, receipt) }),
          Actions: action,
        },
        html`<p>No state list is missing for the area codes of your National DNC list.</p>`,
      ),
    ),
    missing.value?.length
      ? [
          receipt
            ? aboutScrub(receipt)
            : hint(
                scrub.error
                  ? 'Your last scrub could not be read.'
                  : receipt === null &&
                      may('dnc:write') &&
                      'Scrub a lead file to see how many of its rows each list would unblock.',
              ),
          hint(["If a state's list does not apply to your calls, ", link('waive it', '#/hours'), '.']),
        ]
      : '',
  ];
  return { view, refresh: () => missing.refresh() };
}
