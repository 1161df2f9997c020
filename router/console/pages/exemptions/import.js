// Importing customers and consents from a file. The router reads the file.

import { call } from '../../api.js';
import { recordedName } from '../../session.js';
import { card, field, hint, link, moreOptions, nameField, select } from '../../ui.js';
import { fileRequest, importer } from '../../upload.js';

export const ABOUT_COLUMNS =
  'The file needs a phone column, and a date column that says what happened: “Purchase date”, “Inquiry date” or “Consent date”.';

/** @type {Upload['send']} */
function send(file, fields, more, signal) {
  const { source, ground, column, ignore_column, default_country, replace } = fields;
  const query = {
    source,
    ground,
    column,
    ignore_column,
    default_country,
    replace: !!replace,
    granted_by: recordedName(fields) || 'preview',
  };
  return call('POST /api/v1/dnc/exemptions/upload', { ...fileRequest(file, { ...query, ...more }), signal });
}

/** @param {Page} page @param {() => void} changed */
export function exemptionImporter(page, changed) {
  const fields = () => [
    field('System that the file is from', 'source', { value: 'CRM', required: true }),
    nameField(),
    moreOptions(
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
    { noun: 'exemption', accepts, fields, send, next: link('See the exemptions', '#/exemptions') },
    changed,
  );
}

/** @param {Page} page */
export default function importExemptions(page) {
  const view = exemptionImporter(page, () => {});
  return () => card('Import customers and consents', hint(ABOUT_COLUMNS), view());
}
