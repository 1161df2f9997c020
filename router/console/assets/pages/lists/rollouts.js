// The lists that the tenant does not enforce yet.

import { call } from '../../api.js';
import { changes } from '../../changes.js';
import { some } from '../../format.js';
import { may } from '../../session.js';
import { button, hint, html, note, row } from '../../ui.js';
import { listName } from '../../words.js';

/** @param {Page} page */
export default function rollouts(page) {
  const state = page.poll(30, (signal) => call('GET /api/v1/dnc/rollout', { query: { days: 7 }, signal }));
  const change = changes(page, () => state.refresh());

  /** @param {Api.RegistryRollout} it @param {string} name */
  function explain({ registry, stage, let_pass: allowed }, name) {
    const options = { path: { name: registry }, json: { stage: 'enforce' }, seconds: 60 };
    const text = 'Calls to all numbers on this list will be blocked immediately, unless they are exempt.';
    const enforce = () =>
      change.ask({ title: `Enforce the ${name}?`, text, action: 'Enforce' }, () =>
        call('PUT /api/v1/dnc/rollout/{name}', options).then(() => `The ${name} is enforced.`),
      );
    const effect =
      stage === 'shadow'
        ? 'It is in shadow mode: calls to its numbers are not blocked.'
        : `It is being rolled out: calls to ${parseInt(stage)}% of its numbers are blocked.`;
    return note(
      'warn',
      html`<b>The ${name} is not enforced yet.</b> ${effect} Its numbers are still listed, and must not be called.`,
      hint(`${some(allowed, 'call')} to its numbers got through in the last 7 days.`),
      may('dnc:write') ? row(button('Enforce', enforce, `the ${name}`)) : hint('Ask your administrator to enforce it.'),
    );
  }

  /** @param {ListName[]} lists */
  return (lists) => [
    change.view(),
    state.value?.registries
      .filter((it) => it.stage !== 'enforce')
      .map((it) => explain(it, listName(lists.find(({ registry }) => registry === it.registry) ?? it))),
  ];
}
