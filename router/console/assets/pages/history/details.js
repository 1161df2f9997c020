// One past import or scrub: its file, its layout, and a scrub's receipt and results.

import { call, request } from '../../api.js';
import { download, save } from '../../files.js';
import { capitalized, count, time, words } from '../../format.js';
import { plain } from '../../notes.js';
import { button, cardWith, hint, html, outcome, shown, table } from '../../ui.js';
import { filtersOf } from '../../upload/choices.js';
import { summary } from '../scrub/summary.js';
import { marking, RECHECK_SOURCE, STORED_SOURCE } from '../scrub/use.js';

/** @param {Api.ImportRecord} record */
export const nameOf = (record) => record.file_name || 'an unnamed file';

/** Zero is shown only for the main counts. @param {Api.ImportRecord} record */
export const countsOf = ({ counts }) =>
  counts
    .filter((it) => it.count || ['applied', 'clean'].includes(it.name))
    .map((it) => `${capitalized(words(it.name))}: ${count(it.count)}`)
    .join(' · ');

/** Any client can store any text in a record. @param {string | undefined} json @param {(value: any) => unknown} view */
function stored(json, view) {
  try {
    return json ? view(JSON.parse(json)) : '';
  } catch {
    return hint('A part of this record is in a format that the console cannot show.');
  }
}

/** @param {Api.Layout} layout */
function columnsOf(layout) {
  const conditions = (/** @type {number} */ column) =>
    filtersOf(layout)
      .filter(([at]) => at === column)
      .map(([, it]) => `Only rows where this is ${it.isNegated ? 'not ' : ''}“${it.values.join('” or “')}”`);
  return table('Columns', [...layout.columns.entries()], {
    Column: ([at, it]) => it.name || `column ${at + 1}`,
    'Read as': ([at, it]) => conditions(at).join('. ') || capitalized(words(it.field)),
  });
}

/** @param {Api.ImportRecord} it */
function facts(it) {
  const all = Object.entries({
    Started: time(it.started_at),
    Finished: it.finished_at ? time(it.finished_at) : 'Still running, or interrupted',
    By: [...new Set([it.author, it.key])].filter(Boolean).join(', signed in as '),
    Source: `${it.kind === 'scrub' ? '' : it.source}${it.replace ? ' (withdrew its exemptions that were not in the file)' : ''}`,
    Counts: countsOf(it),
    'Saved layout': it.layout_name,
    'Checksum (SHA-256)': it.sha256 && html`<code>${it.sha256}</code>`,
    ID: html`<code>${it.import_id}</code>`,
    Undo: it.undo && [time(it.undo.started_at), hint(`${it.undo.undone_by || it.undo.key}: ${it.undo.reason}`)],
  });
  return table(
    'Details',
    all.filter(([, value]) => value),
    { Detail: ([name]) => name, Value: ([, value]) => value },
  );
}

/** Whether a scrub's results can still be downloaded. @param {Api.ImportRecord} record @param {AbortSignal} signal */
const hasResults = async ({ kind, source, import_id: id }, signal) =>
  kind === 'scrub' &&
  source === STORED_SOURCE &&
  request('GET /api/v1/dnc/history/{id}/results', { path: { id }, signal }, async (answer) =>
    answer.body?.cancel(),
  ).then(
    () => true,
    (error) => error.problem?.status !== 404,
  );

/** @typedef {Api.ImportRecord & { hasResults: boolean }} ShownRecord */

/** @param {Page} page */
export function recordDetails(page) {
  const record = page.task(async (signal, /** @type {string} */ id) => {
    const found = await call('GET /api/v1/dnc/history/{id}', { path: { id }, signal });
    return { ...found, hasResults: await hasResults(found, signal) };
  });
  const saving = page.task((signal, /** @type {string} */ name, /** @type {string} */ id) =>
    download(name, 'GET /api/v1/dnc/history/{id}/results', { path: { id }, signal }),
  );
  const inUse = marking(page);
  const close = () => record.clear();

  /** @param {ShownRecord} it */
  function scrub({ receipt: json = '', file_name: name, import_id: id, source, hasResults }) {
    const prefix = name.replace(/\.[^.]*$/, '') || id;
    /** @param {ScrubReceipt} receipt */
    const actions = (receipt) => ({
      main: hasResults
        ? [
            button('Download the results', () => saving.run(`${prefix}-scrub.zip`, id)),
            receipt.rows.clean ? inUse.button(id) : '',
          ]
        : '',
      outcome: [
        hint(
          source !== RECHECK_SOURCE && 'People may have opted out since. Before you dial these rows, scrub them again.',
        ),
        outcome(saving, plain),
        inUse.view(),
      ],
      more: button('Download the receipt', () => save(`${prefix}-receipt.json`, json)),
    });
    return stored(json, (receipt) => summary({ receipt, isUnfiltered: false }, actions(receipt)));
  }

  /** @param {ShownRecord} it */
  const content = (it) =>
    cardWith(
      `Details of ${nameOf(it)}`,
      button('Close', close),
      it.kind === 'scrub' ? scrub(it) : '',
      facts(it),
      stored(it.layout, columnsOf),
    );

  return {
    close,
    /** @param {string} id */
    async open(id) {
      saving.clear();
      inUse.clear();
      await record.run(id);
      document.getElementById('record')?.focus();
    },
    view: () => html`<div id="record" tabindex="-1">${shown(record, content)}</div>`,
  };
}
