// Importing a dialer's call log. The router reads the file.

import { call } from '../api.js';
import { TIME_ZONES } from '../places.js';
import { card, field, hint, link, moreOptions, select } from '../ui.js';
import { fileRequest, importer } from '../upload.js';
import { auditStatus, auditWarnings } from './audit.js';

/** @type {Upload['send']} */
const send = (file, fields, more, signal) =>
  call('POST /api/v1/dnc/calls/upload', { ...fileRequest(file, { ...fields, ...more }), signal });

/** @param {Page} page */
export default function calls(page) {
  const log = auditStatus(page);
  // There is no default: a wrong time zone would move every call by hours.
  const fields = () => [
    select("Dialer's time zone", 'time_zone', [['', 'As the file says'], ...TIME_ZONES]),
    moreOptions(field('Column meanings', 'column', { hint: 'phone_number=Dialed' })),
  ];
  const accepts = 'A call detail record (CDR) export, as CSV or Excel. You get a preview first.';
  const next = link('See violations in the report', '#/report');
  const view = importer(page, { noun: 'call', accepts, fields, send, next }, () => {});
  return () => [
    auditWarnings(log.value),
    card(
      'Upload a call log',
      hint(
        'The file needs the number and the time of each call. Uploading it again with the same time zone counts no call twice.',
      ),
      view(),
    ),
  ];
}
