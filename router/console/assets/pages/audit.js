// What the pages that depend on the audit log say when it is not recording.

import { call } from '../api.js';
import { note } from '../ui.js';
import { sentence } from '../words.js';

/** @param {Page} page */
export const auditStatus = (page) => page.load((signal) => call('GET /api/v1/dnc/audit', { signal }));

/** @param {Api.AuditStatus | undefined} log */
export const auditWarnings = (log) => [
  log?.open === false
    ? note(
        'warn',
        'The audit log is off, so checks and calls are not recorded. Ask the person who runs dnc to set up the audit archive.',
      )
    : '',
  log?.open && log.policy.recording === 'off' ? note('warn', 'Checks are not being recorded for this tenant.') : '',
  log?.problem ? note('warn', sentence(log.problem)) : '',
];
