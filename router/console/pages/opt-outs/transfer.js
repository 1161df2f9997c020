// Opt-outs from and to files. The router reads the files.

import { call, Failure } from '../../api.js';
import { download, dropZone, save } from '../../files.js';
import { count, day, some } from '../../format.js';
import { button, field, form, hint, note, outcome, row, shown, submit, table } from '../../ui.js';

/** @type {(done: string, open: number, failed: { line: number, error: string }[]) => unknown} */
const report = (done, open, failed) =>
  open
    ? [
        note('bad', `${done} ${some(open, 'row')} could not be imported.`),
        table('Not imported', failed, { Line: (it) => it.line, Error: (it) => it.error }),
      ]
    : note('info', done);

/** The media type of one of the router's own exports; nothing for any other file. @param {File} file */
async function exportType(file) {
  const [head] = (await file.slice(0, 4096).text()).split('\n');
  if (!head.includes('suppression_id')) return undefined;
  return head.startsWith('{') ? 'application/x-ndjson' : 'text/csv';
}

/** Takes an export in again. @param {File} body @param {string} type */
async function importEntries(body, type) {
  const it = await call('POST /api/v1/dnc/suppression/import', {
    body,
    headers: { 'content-type': type },
    seconds: 3600,
  });
  const done = `Added: ${count(it.added)}. Already present: ${count(it.unchanged)}. Skipped as expired: ${count(it.ended)}.`;
  return report(done, it.refused, it.refused_lines);
}

/** A version 4 UUID. `crypto.randomUUID` is missing on pages without TLS. */
const newId = () =>
  'xxxxxxxx-xxxx-4xxx-8xxx-xxxxxxxxxxxx'.replace(/x/g, () =>
    (crypto.getRandomValues(new Uint8Array(1))[0] % 16).toString(16),
  );

/** @param {File} body @param {Fields} fields @param {Query} query @param {AbortSignal} signal */
function upload(body, { date_column: date, ...fields }, query, signal) {
  return call('POST /api/v1/dnc/suppression/upload', {
    body,
    headers: { 'content-type': 'application/octet-stream' },
    query: { ...fields, file_name: body.name, column: date && `requested_at=${date}`, partial: true, ...query },
    readOnly: Boolean(query.dry_run),
    seconds: 3600,
    signal,
  });
}

/** @param {Api.UploadResult} it */
const rejectsButton = ({ rejects }) =>
  rejects ? row(button('Download rejected rows', () => save('rejected-opt-outs.csv', rejects))) : '';

/** @param {Api.UploadResult | null} it */
const previewed = (it) =>
  it
    ? [
        note(
          it.rejected ? 'warn' : 'info',
          `${some(it.valid, 'number')} to add, ${some(it.rejected, 'invalid row')}. Nothing is added until you select Import.`,
        ),
        it.columns.length ? table('Columns', it.columns, { Column: (it) => it.name, Meaning: (it) => it.meaning }) : '',
        it.notes.map(hint),
        it.rejected ? table('Invalid rows', it.lines, { Line: (it) => it.line, Error: (it) => it.error }) : '',
      ]
    : note('info', 'This is an export. Its entries keep their IDs, dates and reasons.');

/** @param {Page} page @param {() => void} changed */
export default function transfer(page, changed) {
  /** @type {File[]} */
  let files = [];
  /** The same file with the same fields has the same ID, so that a retry adds nothing twice. */
  let request = { fields: '', id: '' };

  function onlyFile() {
    if (files.length !== 1) throw new Failure('Choose one file.');
    return files[0];
  }

  const preview = page.task(async (signal) => {
    const element = /** @type {HTMLFormElement} */ (document.querySelector('.drop')?.closest('form'));
    const fields = Object.fromEntries([...new FormData(element)].map(([name, value]) => [name, String(value).trim()]));
    const file = onlyFile();
    return (await exportType(file)) ? null : upload(file, fields, { dry_run: true }, signal);
  });
  const importing = page.task(async (signal, /** @type {Fields} */ fields) => {
    preview.clear();
    const file = onlyFile();
    const type = await exportType(file);
    if (type) return importEntries(file, type).finally(changed);
    if (!fields.reason || !fields.added_by)
      throw new Failure('To import a file of numbers, enter a reason and your name.');
    if (request.fields !== JSON.stringify(fields)) request = { fields: JSON.stringify(fields), id: newId() };
    const it = await upload(file, fields, { request_id: request.id }, signal).finally(changed);
    return [report(`Added: ${count(it.applied)}.`, it.rejected, it.lines), it.notes.map(hint), rejectsButton(it)];
  });
  const exporting = page.task((signal) =>
    download(`opt-outs-${day()}.csv`, 'GET /api/v1/dnc/suppression/export', { signal }),
  );

  function showPreview() {
    importing.clear();
    preview.run();
  }

  /** @param {File[]} given */
  function take(given) {
    files = given;
    request.fields = '';
    showPreview();
  }

  return () => [
    form(
      (fields) => importing.once(fields),
      dropZone('Drop or choose a file: a list of numbers, CSV, an Excel workbook or an export.', files, take),
      field('Reason for all numbers', 'reason'),
      field('Imported by', 'added_by'),
      field('Phone columns', 'csv_column', { hint: 'detected' }),
      field('Request date column', 'date_column', { hint: 'detected' }),
      field('Default country code', 'default_country', { hint: '1' }),
      button('Preview', showPreview),
      submit('Import'),
      button('Export all as CSV', () => exporting.once()),
    ),
    shown(preview, previewed),
    outcome(importing, (it) => it),
    outcome(exporting),
  ];
}
