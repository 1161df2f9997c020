// Importing customers and consents from a file. The router reads the file.

import { diagnosticOf, is } from '../../advice.js';
import { call } from '../../api.js';
import { recordedName } from '../../session.js';
import { card, field, hint, link, moreOptions, nameField, select } from '../../ui.js';
import { fileRequest, importer } from '../../upload.js';

export const ABOUT_COLUMNS =
  'The file needs a phone column, and a date column that says what happened: “Purchase date”, “Inquiry date” or “Consent date”.';

const IGNORE = 'ignore';

/** What a column that the router does not know can be read as. @type {Choice[]} */
const MEANINGS = [
  ['', 'Choose its meaning'],
  [IGNORE, 'Ignore this column'],
  ['purchase_date', 'Purchase date'],
  ['inquiry_date', 'Inquiry date'],
  ['consent_date', 'Written consent date'],
  ['express_consent_date', 'Express consent date'],
  ['phone_number', 'Phone number'],
  ['consumer_name', "Consumer's name"],
  ['brand', 'Brand'],
  ['proof', 'Proof'],
  ['notes', 'Notes'],
];

/** The unknown columns that a refusal names. @param {import('../../api.js').Failure} error */
function unknownColumns({ problem }) {
  const isAboutColumns = is(diagnosticOf(problem), 'unknown_columns', 'unknown_columns_without_brand');
  return isAboutColumns ? /** @type {string[]} */ (problem.params?.columns) : [];
}

/** @param {Fields} fields @param {string[]} unknown the columns that have a dropdown @returns {Query} */
function queryOf(fields, unknown) {
  const { source, ground, column, ignore_column: ignored, default_country, replace } = fields;
  const chosen = unknown.map((name, at) => ({ name, meaning: fields[`meaning_${at}`] })).filter((it) => it.meaning);
  const mappings = chosen.filter((it) => it.meaning !== IGNORE).map((it) => `${it.meaning}=${it.name}`);
  const skipped = chosen.filter((it) => it.meaning === IGNORE).map((it) => it.name);
  return {
    source,
    ground,
    column: [column, ...mappings].filter(Boolean).join(),
    ignore_column: [ignored, ...skipped].filter(Boolean).join(),
    default_country,
    replace: !!replace,
    granted_by: recordedName(fields) || 'preview',
  };
}

/** @param {Page} page @param {() => void} changed */
export function exemptionImporter(page, changed) {
  /** The current file, and its columns that the router does not know. @type {{ file?: File, unknown: string[] }} */
  let current = { unknown: [] };

  /** @type {Upload['send']} */
  async function send(file, fields, more, signal) {
    if (file !== current.file) current = { file, unknown: [] };
    page.draw();
    const asked = current;
    const options = { ...fileRequest(file, { ...queryOf(fields, asked.unknown), ...more }), signal };
    const result = await call('POST /api/v1/dnc/exemptions/upload', options).catch((error) => {
      asked.unknown = [...new Set([...asked.unknown, ...unknownColumns(error)])];
      throw error;
    });
    if (!more.dry_run) current = { unknown: [] };
    return result;
  }

  const fields = () => [
    field('System that the file is from', 'source', { value: 'CRM', required: true }),
    nameField(),
    moreOptions(
      current.unknown.map((name, at) => select(`Column “${name}”`, `meaning_${at}`, MEANINGS)),
      select('Dates in the file are', 'ground', [
        ['', 'As the columns say'],
        ['purchase', 'Purchases'],
        ['inquiry', 'Inquiries'],
        ['consent', 'Written consents'],
        ['express_consent', 'Express consents'],
      ]),
      field('Column meanings', 'column', { hint: 'purchase_date=Closed' }),
      field('Columns to ignore', 'ignore_column', { hint: 'none' }),
      field('Default country code', 'default_country', { hint: '1' }),
      field("Withdraw this system's exemptions that are not in the file", 'replace', { type: 'checkbox' }),
    ),
  ];
  const accepts = 'CSV or Excel. You get a preview first.';
  return importer(
    page,
    { noun: 'exemption', accepts, fields, send, isStrict: true, next: link('See the exemptions', '#/exemptions') },
    changed,
  );
}

/** @param {Page} page */
export default function importExemptions(page) {
  const view = exemptionImporter(page, () => {});
  return () => card('Import customers and consents', hint(ABOUT_COLUMNS), view());
}
