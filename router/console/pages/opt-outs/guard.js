// Rejects the opt-out files that the console would misread.

import { Failure } from '../../api.js';

const PHONE = /(?<!\w)(\+\d[\d ().-]{6,}\d|1?[ .-]?\(?[2-9]\d\d\)?[ ./-]*[2-9]\d\d[ .-]*\d{4})(?![\da-f])/i;
// These two match column names in lowercase, with letters only.
const PHONE_NAME = /phone|mobile|cell|^tel/;
const FLAG_NAME =
  /dnc|dono?t(call|contact)|nocall|opt(ed)?(in|out)|status|consent|subscribe|callable|(ok|okay)tocall|(can|may)call/;

/** @param {string} why */
const rejection = (why) => new Failure(`Nothing was imported: ${why}. Use dnc suppress bulk-add for this file.`);

/** @param {string} value */
export const hasPhone = (value) => PHONE.test(value);

/** Reads the file in chunks, because an export can be large. @param {File} file */
export async function requireText(file) {
  const decoder = new TextDecoder('utf-8', { fatal: true });
  const reader = file.stream().getReader();
  for (let done = false; !done;) {
    const chunk = await reader.read();
    done = chunk.done;
    try {
      // UTF-16 and archives can be valid UTF-8, but they contain zero bytes.
      if (!decoder.decode(chunk.value, { stream: !done }).includes('\0')) continue;
    } catch {
      // Invalid UTF-8 is rejected below.
    }
    throw rejection('this file is not UTF-8 text');
  }
}

/** Fails if another column could change who is opted out. @param {string[][]} rows @param {number} used the column to import */
export function requireOneColumn(rows, used) {
  const header = rows[0]?.some(hasPhone) ? [] : (rows[0] ?? []);
  const width = rows.reduce((most, row) => Math.max(most, row.length), 0);
  const problems = [];
  for (let at = 0; at < width; at++) {
    if (at === used) continue;
    const name = header[at]?.trim() ? `"${header[at].trim()}"` : at + 1;
    const letters = (header[at] ?? '').toLowerCase().replace(/[^a-z]/g, '');
    const isPhone = (value = '') => hasPhone(value) || (PHONE_NAME.test(letters) && /(\d\D*){7}/.test(value));
    if (rows.some((row) => isPhone(row[at]))) problems.push(`column ${name} also contains phone numbers`);
    else if (FLAG_NAME.test(letters)) problems.push(`column ${name} is a do-not-call, opt-in or status column`);
  }
  if (problems.length) throw rejection(problems.join('; '));
}
