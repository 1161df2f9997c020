// CSV, read and written.

/** A text that a spreadsheet would run gets an apostrophe. A number in E.164 is no formula, and stays. @param {unknown} value */
function cell(value) {
  let text = String(value ?? '');
  if (/^['\s]*[=+\-@\t\r]/.test(text) && !/^\+\d+$/.test(text)) text = `'${text}`;
  return /[",;\t\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}

/** @param {unknown[][]} rows */
export const writeCsv = (rows) => rows.map((row) => `${row.map(cell).join()}\n`).join('');

/** The rows of a text (RFC 4180). A quote that is not closed is text, so it hides no row. @param {string} text */
export function readCsv(text, delimiter = ',') {
  /** @type {string[][]} */
  const rows = [[]];
  const field = new RegExp(`(?:"((?:[^"]|"")*)"|([^${delimiter}\r\n]*))([${delimiter}]|\r\n?|\n|$)`, 'g');
  for (const [, quoted, plain, end] of text.matchAll(field)) {
    rows[rows.length - 1].push(quoted?.replaceAll('""', '"') ?? plain);
    if (end !== delimiter) rows.push([]);
  }
  return rows.filter((row) => row.some((value) => value.trim()));
}
