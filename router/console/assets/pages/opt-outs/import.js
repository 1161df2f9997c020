// Importing opt-outs from a file. The router reads the file.

import { call } from '../../api.js';
import { recordedName } from '../../session.js';
import { card, field, link, nameField } from '../../ui.js';
import { importer } from '../../upload/importer.js';
import { scrubbedBefore } from '../../upload/scrubbed.js';

/** The media type of one of the router's own exports; nothing for any other file. @param {File} file */
async function exportType(file) {
  const [head] = (await file.slice(0, 4096).text()).split('\n');
  if (!head.includes('suppression_id')) return undefined;
  return head.startsWith('{') ? 'application/x-ndjson' : 'text/csv';
}

/** @param {string} message */
const fact = (message) => ({
  notes: [message],
  diagnostics: [{ code: 'file_layout', level: 'info', message, params: {} }],
});

/** That route has no dry run. @param {File} body @param {string} type @param {Query} [query] @returns {Promise<Api.UploadResult>} */
async function sendExport(body, type, query) {
  const none = {
    request_id: '',
    columns: [],
    valid: 0,
    applied: 0,
    rejected: 0,
    superseded: 0,
    removed: 0,
    lines: [],
    rejects: '',
  };
  if (query?.dry_run)
    return {
      ...none,
      valid: NaN,
      ...fact('This is an export. Its entries keep their dates and reasons, and none is added twice.'),
    };
  const it = await call('POST /api/v1/dnc/suppression/import', {
    body,
    headers: { 'content-type': type },
    seconds: 3600,
  });
  const counts = fact(`Already present: ${it.unchanged}. Skipped as expired: ${it.ended}.`);
  return { ...none, applied: it.added, rejected: it.refused, lines: it.refused_lines, ...counts };
}

/** A version 4 UUID. `crypto.randomUUID` is missing on pages without TLS. */
const newId = () =>
  'xxxxxxxx-xxxx-4xxx-8xxx-xxxxxxxxxxxx'.replace(/x/g, () =>
    (crypto.getRandomValues(new Uint8Array(1))[0] % 16).toString(16),
  );

/** @param {Page} page @param {() => void} changed */
export function optOutImporter(page, changed) {
  /** Each preview has its own ID, so that a retry of its import adds nothing twice. */
  let id = '';
  /** @type {Upload['send']} */
  async function send(fields, request) {
    const options = request({
      reason: fields.reason,
      added_by: recordedName(fields),
      partial: true,
      request_id: id,
      keep_opt_ins: !!fields.keep_opt_ins,
    });
    if (options.query?.dry_run) id = newId();
    const file = /** @type {File} */ (options.body);
    const type = await exportType(file);
    if (type) return sendExport(file, type, options.query);
    const result = await call('POST /api/v1/dnc/suppression/upload', options);
    const doubts = options.query?.dry_run ? await scrubbedBefore(file, options.signal) : [];
    return doubts.length ? { ...result, diagnostics: [...doubts, ...(result.diagnostics ?? [])] } : result;
  }

  const fields = () => [
    field('Reason, for rows without one', 'reason', { value: 'Earlier opt-out', required: true }),
    nameField(),
    field('Skip people who opted in again later', 'keep_opt_ins', { type: 'checkbox' }),
  ];
  const accepts = 'CSV, Excel or a plain list of numbers. You get a preview first.';
  const next = link('See the list', '#/opt-outs');
  return importer(page, { kind: 'opt_outs', accepts, fields, send, next, hasOwnFormat: exportType }, changed);
}

/** @param {Page} page */
export default function importOptOuts(page) {
  const view = optOutImporter(page, () => {});
  return () => card('Import opt-outs', view());
}
