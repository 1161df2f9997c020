// Downloading the numbers to query in the Reassigned Numbers Database, and importing the answers.

import { call } from '../../api.js';
import { save } from '../../files.js';
import { some } from '../../format.js';
import { plain } from '../../notes.js';
import { recordedName } from '../../session.js';
import { button, card, field, hint, link, manualLink, nameField, outcome, row } from '../../ui.js';
import { importer } from '../../upload/importer.js';

/** The FCC's limit for one file. */
const MAX_ROWS = 250_000;

/** @param {AbortSignal} signal */
async function dueRows(signal) {
  const rows = [];
  let cursor = '';
  do {
    const page = await call('GET /api/v1/dnc/reassigned/due', { query: { cursor }, signal });
    for (const it of page.numbers) rows.push(`${it.phone_number.slice(2)},${it.since}\n`);
    cursor = page.cursor;
  } while (cursor);
  return rows;
}

/** @param {string[]} rows */
function downloads(rows) {
  const part = (/** @type {number} */ at) =>
    button(`Download file ${at + 1}`, () =>
      save(`reassigned-part${at + 1}.csv`, rows.slice(at * MAX_ROWS, (at + 1) * MAX_ROWS).join('')),
    );
  return [
    plain(`${some(rows.length, 'row is', 'rows are')} due for a query.`),
    row(Array.from({ length: Math.ceil(rows.length / MAX_ROWS) }, (_, at) => part(at))),
  ];
}

/** @param {Page} page @param {'reassigned' | 'deactivations'} kind @param {() => void} changed */
export function answerImporter(page, kind, changed = () => {}) {
  const deactivations = kind === 'deactivations';
  const fields = () => [
    field(`Day of the ${deactivations ? 'deactivations' : 'query'}, unless the file or its name has it`, 'date', {
      type: 'date',
    }),
    field(deactivations ? 'Carrier' : 'Reseller and company ID', 'source'),
    nameField(),
  ];
  /** @type {Upload['send']} */
  const send = (it, request) =>
    call(
      'POST /api/v1/dnc/reassigned/upload',
      request({ deactivations, date: it.date, source: it.source, recorded_by: recordedName(it) }),
    );
  const accepts = 'CSV or Excel. You get a preview first.';
  return importer(page, { kind, accepts, fields, send, next: link('See the exemptions', '#/exemptions') }, changed);
}

/** @param {Page} page */
export default function reassigned(page) {
  const due = page.task(dueRows);
  const view = answerImporter(page, 'reassigned', () => due.clear());
  return () => [
    card(
      'Numbers to query',
      hint([
        "Consent ends when a number changes hands. Each month, from the 16th, send these files to the FCC's Reassigned Numbers Database or to a reseller. ",
        manualLink('How it works', 'consent'),
      ]),
      row(button('Find the numbers that are due', () => due.run())),
      outcome(due, downloads),
    ),
    card(
      'Import the answers',
      hint('A “yes” ends consents and business relationships up to the date that was asked about. Opt-outs stay.'),
      view(),
    ),
  ];
}
