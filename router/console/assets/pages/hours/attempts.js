// How often a number may be called.

import { is } from '../../advice.js';
import { call } from '../../api.js';
import { changes } from '../../changes.js';
import { placeName, US_STATES } from '../../places.js';
import { may, session } from '../../session.js';
import { button, card, cardWith, field, form, hint, html, note, row, select, shown, submit, table } from '../../ui.js';
import { sentence } from '../../words.js';
import { MODES, patchPolicies } from './settings.js';

/** @param {Page} page */
export default function attempts(page) {
  const policies = page.load((signal) => call('GET /api/v1/dnc/policies', { signal }));
  const findings = page.load((signal) => call('GET /api/v1/dnc/findings', { signal }));
  const refresh = () => [policies, findings].forEach((it) => it.refresh());
  const [saving, editing] = [changes(page, refresh), changes(page, refresh)];

  /** @param {Fields} fields */
  const save = ({ attempts }) =>
    saving.run(() => patchPolicies({ attempts }).then(() => 'Saved. This applies to the next call.'));

  const add = () =>
    editing.ask(
      {
        title: 'Add an attempt limit',
        text: 'It applies to all calls and texts, in addition to the limits of the law. To count earlier calls, upload their call log afterward.',
        action: 'Add limit',
        fields: [
          field('Most attempts', 'max', { type: 'number', required: true }),
          field('Within hours', 'hours', { type: 'number', required: true, hint: '168 for a week' }),
          select('Where', 'state', [['', 'Everywhere'], ...US_STATES]),
          field('Campaign', 'campaign', { hint: 'All campaigns' }),
          field('Reason', 'citation', { required: true, hint: 'Company policy' }),
        ],
      },
      async ({ max, hours, ...rule }) => {
        await patchPolicies({ add_attempt_rules: [{ ...rule, max: Number(max), window_hours: Number(hours) }] });
        return 'Added the limit.';
      },
    );

  /** @param {Api.AttemptRule} it */
  const remove = ({ id, rule }) =>
    editing.ask(
      { title: 'Remove this limit?', text: `${rule} will no longer apply.`, action: 'Remove', danger: true },
      () => patchPolicies({ remove: [id] }).then(() => 'Removed the limit.'),
    );

  const accept = () =>
    saving.ask(
      {
        title: 'Allow calls without the lost counts?',
        text: 'Upload your recent call logs first. Otherwise, a number can be called more often than its limit allows.',
        action: 'Allow calls',
        danger: true,
      },
      () => patchPolicies({ accept_attempt_gap: true }).then(() => 'The lost counts no longer block calls.'),
    );

  /** @param {Api.Finding} it */
  const gap = (it) =>
    is(it, 'attempt_counts_lost') && (!session.tenant || it.tenant === session.tenant)
      ? note('bad', sentence(it.message), may('dnc:write') ? row(button('Accept the gap', accept)) : '')
      : '';

  return () =>
    shown(policies, (it) => [
      card(
        'Attempt limits',
        hint(
          'An attempt counts when your dialer or switch asks the gate before a call, or when you upload the call log. Lookups and scrubs do not count. Attempts are counted by number and brand, while most laws count by person.',
        ),
        shown(findings, (all) => all.findings.map(gap)),
        it.attempts === 'enforce' ? '' : note('warn', 'These limits do not block any call now.'),
        html`<fieldset ?disabled=${!may('dnc:write')} aria-label="Whether limits block a call">${form(
          save,
          select('Over an attempt limit', 'attempts', MODES, { value: it.attempts }),
          may('dnc:write') ? submit('Save') : '',
        )}</fieldset>`,
        saving.view(),
      ),
      cardWith(
        'Limits',
        may('dnc:write') ? button('Add a limit', add) : '',
        editing.view(),
        table('Limits', it.attempt_rules, {
          Limit: (it) => it.rule?.replace(/^[A-Z]{2}-[A-Z]{2}\b/, placeName),
          Reason: (it) => it.citation,
          Actions: (it) =>
            may('dnc:write') && it.source === 'tenant' ? button('Remove', () => remove(it), it.rule) : '',
        }),
      ),
    ]);
}
