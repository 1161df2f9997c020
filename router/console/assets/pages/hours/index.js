// Calling hours: the tenant's settings, closures and waivers.

import { notesOf } from '../../advice.js';
import { call } from '../../api.js';
import { changes } from '../../changes.js';
import { time } from '../../format.js';
import { noteOf } from '../../notes.js';
import { placeName, US_STATES } from '../../places.js';
import { may } from '../../session.js';
import { badge, button, card, cardWith, empty, field, html, note, select, shown, table } from '../../ui.js';
import { TECHNOLOGIES } from '../../words.js';
import { ownDefaults, patchPolicies, settings } from './settings.js';
import { waivers } from './waivers.js';

/** A time that was typed in the viewer's time zone. @param {string} text */
const instant = (text) => (text ? new Date(text).toISOString() : undefined);

/** @param {Api.Closure} closure */
function stateOf({ start, end }) {
  if (end && Date.parse(end) <= Date.now()) return badge('', 'Over');
  return start && Date.parse(start) > Date.now() ? badge('info', 'Planned') : badge('warn', 'Closed now');
}

/** @param {Page} page */
export default function hours(page) {
  const policies = page.load((signal) => call('GET /api/v1/dnc/policies', { signal }));
  const [saving, closing, waiving] = Array.from({ length: 3 }, () => changes(page, () => policies.refresh()));

  const close = () =>
    closing.ask(
      {
        title: 'Add a closure',
        text: 'Agents see the reason. Times are on your clock. Without a start, it starts now; without an end, it lasts until you remove it.',
        action: 'Add closure',
        fields: [
          select('Where', 'place', [['', 'Choose a state'], ['US', 'All of the United States'], ...US_STATES], {
            required: true,
          }),
          field('Reason', 'reason', { required: true, hint: 'Hurricane emergency' }),
          field('Start', 'start', { type: 'datetime-local' }),
          field('End', 'end', { type: 'datetime-local' }),
        ],
      },
      async ({ place, reason, start, end }) => {
        const saved = await patchPolicies({
          add_closures: [{ place, reason, start: instant(start), end: instant(end) }],
        });
        const effect =
          saved.hours === 'enforce'
            ? ''
            : ' Your dialer is not stopped, because “Outside calling hours” is not set to block.';
        return `Added the closure for ${placeName(place)}.${effect}`;
      },
    );

  /** @param {Api.Closure} closure */
  const reopen = ({ id, place, reason, source }) =>
    closing.ask(
      {
        title: `Remove the closure for ${placeName(place)}?`,
        text: `“${reason}” will no longer stop calls.`,
        action: 'Remove',
        danger: true,
      },
      () =>
        patchPolicies({ remove: [id], global: source === 'global' }).then(
          () => `Removed the closure for ${placeName(place)}.`,
        ),
    );

  /** @param {Api.Closure[]} all */
  const closures = (all) =>
    table(
      'Closures',
      all,
      {
        Where: (it) => [html`<b>${placeName(it.place)}</b> `, stateOf(it)],
        Reason: (it) => it.reason,
        From: (it) => time(it.start),
        Until: (it) => (it.end ? time(it.end) : 'Further notice'),
        Actions: (it) =>
          may('dnc:write') && (it.source !== 'global' || may('cluster-wide'))
            ? button('Remove', () => reopen(it), `the closure for ${placeName(it.place)}`)
            : '',
      },
      empty('No closures', 'Add one to stop all calls to a state, such as during a declared emergency.'),
    );

  /** @param {Api.CallDefaults[]} all */
  const campaigns = (all) =>
    table(
      'Campaigns with their own defaults',
      all.filter((it) => it.campaign),
      {
        Campaign: (it) => it.campaign,
        'How it calls': (it) => [TECHNOLOGIES[it.technology ?? ''], it.purpose, it.channel].filter(Boolean).join(', '),
      },
    );

  return () =>
    shown(policies, (it) => [
      card(
        'How you call',
        ownDefaults(it)?.technology
          ? notesOf(it).map((it) => noteOf(it))
          : note(
              'warn',
              'Until you save how you call, dnc assumes prerecorded sales calls, which need written consent.',
            ),
        settings(it, saving),
        saving.view(),
        campaigns(it.defaults),
      ),
      cardWith(
        'Closures',
        may('dnc:write') ? button('Add a closure', close) : '',
        closing.view(),
        closures(it.closures),
      ),
      waivers(it, waiving),
    ]);
}
