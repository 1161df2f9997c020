// Importing a dialer's call log. The router reads the file.

import { call } from '../api.js';
import { card, field, hint, link } from '../ui.js';
import { importer } from '../upload/importer.js';
import { auditStatus, auditWarnings } from './audit.js';

/** @type {Upload['send']} */
const send = (fields, request) => call('POST /api/v1/dnc/calls/upload', request({ no_opt_outs: !!fields.no_opt_outs }));

const fields = () => field('Add no opt-outs for dispositions such as Do Not Call', 'no_opt_outs', { type: 'checkbox' });

/** @param {Page} page */
export default function calls(page) {
  const log = auditStatus(page);
  const accepts = 'A call detail record (CDR) export, as CSV or Excel. You get a preview first.';
  const next = link('See violations in the report', '#/report');
  const view = importer(page, { kind: 'calls', accepts, fields, send, next }, () => {});
  return () => [
    auditWarnings(log.value),
    card(
      'Upload a call log',
      hint(
        'The file needs the number and the time of each call. Uploading it again counts no call twice. To correct a log, undo it in History and upload it again.',
      ),
      view(),
    ),
  ];
}
