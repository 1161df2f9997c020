// Importing customers and consents from a file. The router reads the file.

import { call } from '../../api.js';
import { recordedName } from '../../session.js';
import { card, field, hint, link, moreOptions, nameField } from '../../ui.js';
import { importer } from '../../upload/importer.js';

export const ABOUT_COLUMNS =
  'The file needs a phone column, and a column with the date of the purchase, inquiry or consent.';

/** @type {Upload['send']} */
function send(fields, request) {
  const { source, replace, partial, revoke_absent: revoke } = fields;
  const query = {
    source,
    replace: !!(replace || revoke),
    revoke_absent: !!revoke,
    partial: !!partial,
    no_opt_outs: !!fields.no_opt_outs,
    granted_by: recordedName(fields) || 'preview',
  };
  return call('POST /api/v1/dnc/exemptions/upload', request(query));
}

/** @param {Page} page @param {() => void} changed */
export function exemptionImporter(page, changed) {
  const fields = () => [
    field('System that the file is from', 'source', { value: 'CRM', required: true }),
    nameField(),
    field('Skip invalid rows', 'partial', { type: 'checkbox' }),
    moreOptions(
      field("Withdraw this system's exemptions that are not in the file", 'replace', { type: 'checkbox' }),
      field('Treat people who left the file as revoked, in every system', 'revoke_absent', { type: 'checkbox' }),
      field('Add no opt-outs for rows that say not to call', 'no_opt_outs', { type: 'checkbox' }),
    ),
  ];
  const accepts = 'CSV or Excel. You get a preview first.';
  return importer(
    page,
    { kind: 'exemptions', accepts, fields, send, next: link('See the exemptions', '#/exemptions') },
    changed,
  );
}

/** @param {Page} page */
export default function importExemptions(page) {
  const view = exemptionImporter(page, () => {});
  return () => card('Import customers and consents', hint(ABOUT_COLUMNS), view());
}
