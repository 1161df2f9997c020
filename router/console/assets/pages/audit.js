// The state of the audit log on the pages that depend on it: whether it is recording, and its legal hold.

import { call } from '../api.js';
import { changes } from '../changes.js';
import { may } from '../session.js';
import { button, cardWith, field, hint, html, note } from '../ui.js';
import { sentence } from '../words.js';

/** @param {Page} page */
export const auditStatus = (page) => page.load((signal) => call('GET /api/v1/dnc/audit', { signal }));

/** @param {Api.AuditStatus | undefined} log */
export const auditWarnings = (log) => [
  log?.open === false
    ? note(
        'warn',
        log.problem
          ? 'The audit log is not open yet, so checks and calls are not recorded. An admin can see why on the Overview.'
          : 'The audit log is off, so checks and calls are not recorded. Ask the person who runs dnc to set up the audit archive.',
      )
    : '',
  log?.open && log.policy.recording === 'off' ? note('warn', 'Checks are not being recorded for this tenant.') : '',
  log?.open && log.problem ? note('bad', sentence(log.problem)) : '',
];

/** @param {Page} page @param {ReturnType<typeof auditStatus>} log */
export function legalHold(page, log) {
  const change = changes(page, () => log.refresh());
  const set = (/** @type {string} */ hold) => call('PATCH /api/v1/dnc/audit/policy', { json: { hold }, seconds: 40 });
  const place = () =>
    change.ask(
      {
        title: 'Place a legal hold',
        text: 'No record expires or can be erased until the hold is lifted.',
        action: 'Place hold',
        fields: field('Case or letter', 'hold', { required: true }),
      },
      ({ hold }) => set(hold).then(() => 'The hold is in place.'),
    );
  const lift = () =>
    change.ask(
      {
        title: 'Lift the legal hold?',
        text: 'Records that are past their retention are then deleted.',
        action: 'Lift hold',
        danger: true,
      },
      () => set('').then(() => 'The hold is lifted.'),
    );
  return () => {
    const hold = log.value?.policy.hold;
    return log.value?.open
      ? cardWith(
          'Legal hold',
          may('dnc:write') ? (hold ? button('Lift the hold', lift) : button('Place a hold', place)) : '',
          hold
            ? html`<p>All records are kept for <b>${hold}</b>.</p>`
            : hint('After a demand letter, place a hold first, so that no record is deleted.'),
          change.view(),
        )
      : '';
  };
}
