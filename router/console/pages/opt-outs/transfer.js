// Opt-outs from and to files.

import { call, Failure } from '../../api.js';
import { readCsv } from '../../csv.js';
import { download, dropZone } from '../../files.js';
import { count, day, some } from '../../format.js';
import { button, field, form, note, outcome, submit, table } from '../../ui.js';
import { hasPhone, requireOneColumn, requireText } from './guard.js';

const MOST_NUMBERS = 5000;

/** @type {(done: string, open: number, failed: [unknown, unknown][]) => unknown} */
const report = (done, open, failed) =>
  open
    ? [
        note('bad', `${done} ${some(open, 'row')} could not be imported.`),
        table('Not imported', failed, { Row: (it) => it[0], Error: (it) => it[1] }),
      ]
    : note('info', done);

/** Takes an export in again. @param {File} body @param {string} type */
async function importEntries(body, type) {
  const it = await call('POST /api/v1/dnc/suppression/import', {
    body,
    headers: { 'content-type': type },
    seconds: 3600,
  });
  const done = `Added: ${count(it.added)}. Already present: ${count(it.unchanged)}. Skipped as expired: ${count(it.ended)}.`;
  return report(
    done,
    it.refused,
    it.refused_lines.map(({ line, error }) => [`line ${line}`, error]),
  );
}

/** Lists the numbers of a file: its column `phone_number`, or else whole lines. @param {File} file @param {Fields} fields */
async function importNumbers(file, fields) {
  if (!fields.reason || !fields.added_by)
    throw new Failure('To import a file of numbers, enter a reason and your name.');
  const tooMany = new Failure(
    `The limit is ${count(MOST_NUMBERS)} numbers or 5 MB. For more, use dnc suppress bulk-add.`,
  );
  if (file.size > 5e6) throw tooMany;
  const text = await file.text();
  const [head] = text.trimStart().split(/[\r\n]/, 1);
  const delimiter = [...',;\t|'].reduce((best, it) => (head.split(it).length > head.split(best).length ? it : best));
  const rows = readCsv(text, delimiter);
  const column = rows[0]?.findIndex((name) => name.trim().toLowerCase() === 'phone_number') ?? -1;
  requireOneColumn(rows, column < 0 ? (rows.find((row) => row.some(hasPhone))?.findIndex(hasPhone) ?? 0) : column);
  const numbers = column < 0 ? rows.map((row) => row.join(delimiter)) : rows.slice(1).map((row) => row[column] ?? '');
  if (numbers.length > MOST_NUMBERS) throw tooMany;
  const items = numbers.map((phone_number) => ({ phone_number, reason: fields.reason, added_by: fields.added_by }));
  const it = await call('POST /api/v1/dnc/suppression/bulk', {
    json: { items, partial: true },
    idempotent: true,
    seconds: 60,
  });
  const failed = it.results.filter((item) => item.outcome !== 'acknowledged');
  return report(
    `Added: ${count(it.acknowledged)}.`,
    failed.length,
    failed.map((item) => [numbers[item.position], item.error || item.outcome]),
  );
}

/** @param {Page} page @param {() => void} changed */
export default function transfer(page, changed) {
  /** @type {File[]} */
  let files = [];
  const importing = page.task(async (_, /** @type {Fields} */ fields) => {
    if (files.length !== 1) throw new Failure('Choose one file.');
    const [file] = files;
    await requireText(file);
    const [head] = (await file.slice(0, 4096).text()).split('\n');
    const type = head.startsWith('{') ? 'application/x-ndjson' : 'text/csv';
    return (head.includes('suppression_id') ? importEntries(file, type) : importNumbers(file, fields)).finally(changed);
  });
  const exporting = page.task((signal) =>
    download(`opt-outs-${day()}.csv`, 'GET /api/v1/dnc/suppression/export', { signal }),
  );
  const take = (/** @type {File[]} */ given) => {
    files = given;
    page.draw();
  };
  return () => [
    form(
      (fields) => importing.once(fields),
      dropZone(
        'Drop or choose a file: one number per line, CSV with a phone_number column, or an export.',
        files,
        take,
      ),
      field('Reason for all numbers', 'reason'),
      field('Imported by', 'added_by'),
      submit('Import'),
      button('Export all as CSV', () => exporting.once()),
    ),
    outcome(importing, (it) => it),
    outcome(exporting),
  ];
}
