// Imports a dialer's call log. The router reads the file.

import { call } from '../../api.js';
import { dropZone, save } from '../../files.js';
import { some } from '../../format.js';
import { button, field, form, hint, note, outcome, row, submit, table } from '../../ui.js';

/** @param {Page} page */
export default function calls(page) {
  /** @type {File[]} */
  let files = [];
  /** @type {import('../../page.js').Task<unknown, [Fields, boolean]>} */
  const sending = page.task(async (signal, fields, dry_run) => {
    const it = await call('POST /api/v1/dnc/calls/upload', {
      body: files[0],
      headers: { 'content-type': 'application/octet-stream' },
      query: { ...fields, file_name: files[0].name, dry_run },
      readOnly: dry_run,
      seconds: 3600,
      signal,
    });
    const done = dry_run ? `${some(it.valid, 'call')} to import` : `${some(it.applied, 'call')} imported`;
    return [
      note(it.rejected ? 'warn' : 'info', `${done}, ${some(it.rejected, 'invalid row')}.`),
      it.notes.map(hint),
      dry_run ? table('Columns', it.columns, { Column: (it) => it.name, Meaning: (it) => it.meaning }) : '',
      it.rejected ? table('Invalid rows', it.lines, { Line: (it) => it.line, Error: (it) => it.error }) : '',
      row(
        dry_run ? button('Import', () => sending.once(fields, false)) : '',
        it.rejects ? button('Download rejected rows', () => save('rejected-calls.csv', it.rejects ?? '')) : '',
      ),
    ];
  });
  const zone = () => /** @type {HTMLElement} */ (document.querySelector('.drop'));

  /** @param {File[]} given */
  function take(given) {
    files = given.slice(0, 1);
    zone().closest('form')?.requestSubmit();
  }

  return () => [
    form(
      (fields) => (files.length ? sending.run(fields, true) : zone().click()),
      dropZone('Drop or choose a call log (CDR). A preview comes first.', files, take),
      field("Dialer's time zone", 'time_zone', { hint: 'America/Chicago' }),
      field('Columns', 'column', { hint: 'phone_number=Dialed' }),
      submit('Preview'),
    ),
    outcome(sending, (it) => it),
  ];
}
