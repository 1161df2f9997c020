// How a tenant calls, and which policies block calls.

import { call } from '../../api.js';
import { may } from '../../session.js';
import { form, hint, html, select, submit } from '../../ui.js';
import { TECHNOLOGIES } from '../../words.js';

/** @type {Choice[]} */
export const MODES = [
  ['enforce', 'Block the call'],
  ['report', 'Only warn'],
  ['off', 'Do not check'],
];

const AUTODIALER =
  'Under federal law, an autodialer uses a random or sequential number generator, and needs written consent for sales calls to cell phones. So that choice blocks cold calls once consent is enforced. A dialer that only calls from your list is usually not one, but Florida, Maryland and Oklahoma count automated dialing more broadly: ask counsel before you call there.';

/** @param {object} json */
export const patchPolicies = (json) => call('PATCH /api/v1/dnc/policies', { json, seconds: 40 });

/** @param {Api.Policies} policies */
export const ownDefaults = (policies) => policies.defaults.find((it) => !it.campaign);

/** @param {Api.Policies} policies @param {Changes} change */
export function settings(policies, change) {
  const own = ownDefaults(policies);
  /** @param {Fields} fields */
  const save = ({ hours, consent, state_rules, technology, purpose, channel }) =>
    change.run(() =>
      patchPolicies({ hours, consent, state_rules, defaults: [{ technology, purpose, channel }] }).then(
        () => 'Saved. This applies to the next check.',
      ),
    );
  const fields = form(
    save,
    select('How you call', 'technology', [['', 'Choose one'], ...Object.entries(TECHNOLOGIES)], {
      value: own?.technology,
      required: true,
    }),
    select(
      'Purpose',
      'purpose',
      [
        ['marketing', 'Sales or marketing'],
        ['informational', 'Information only'],
      ],
      { value: own?.purpose },
    ),
    select(
      'Channel',
      'channel',
      [
        ['voice', 'Voice calls'],
        ['text', 'Text messages'],
      ],
      { value: own?.channel },
    ),
    html`<div class="wide">${hint(AUTODIALER)}</div>`,
    select('Outside calling hours', 'hours', MODES, { value: policies.hours }),
    select('Without the required consent', 'consent', MODES, { value: policies.consent }),
    select('Against a state rule', 'state_rules', MODES, { value: policies.state_rules }),
    may('dnc:write') ? submit('Save') : '',
  );
  return [
    policies.enforce_recorded_voice && policies.consent === 'report'
      ? hint('A call that your dialer describes as a recording or an AI voice is blocked without consent.')
      : '',
    hint(
      'Federal and state hours are built in. With “Only warn”, agents see a warning, but your dialer is still told that it may call.',
    ),
    html`<fieldset ?disabled=${!may('dnc:write')} aria-label="How you call, and what blocks a call">${fields}</fieldset>`,
  ];
}
