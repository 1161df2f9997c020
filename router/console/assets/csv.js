// Writes CSV.

/** A text that a spreadsheet would run gets an apostrophe. A number in E.164 is no formula, and stays. @param {unknown} value */
function cell(value) {
  let text = String(value ?? '');
  if (/^['\s]*[=+\-@\t\r]/.test(text) && !/^\+\d+$/.test(text)) text = `'${text}`;
  return /[",;\t\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}

/** @param {unknown[][]} rows */
export const writeCsv = (rows) => rows.map((row) => `${row.map(cell).join()}\n`).join('');
