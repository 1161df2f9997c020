// Importing a file of opt-outs, exemptions or calls. Only what a preview has shown is imported, with the same settings.

import { explained, is, namesOption, notesOf, rowProblem } from './advice.js';
import { Failure } from './api.js';
import { areOthers, dropZone, save } from './files.js';
import { count, some } from './format.js';
import { button, form, hint, html, note, outcome, primary, row, table, valuesOf } from './ui.js';

/** The options of a request whose body is this file. @param {File} body @param {Query} query @returns {RequestOptions} */
export const fileRequest = (body, query) => ({
  body,
  headers: { 'content-type': 'application/octet-stream' },
  query: { file_name: body.name, ...query },
  readOnly: Boolean(query.dry_run),
  seconds: 3600,
});

/** Empties the fields under More options, which describe one file. @param {HTMLFormElement} element */
function resetOptions(element) {
  for (const it of element.querySelectorAll('details :is(input, select)')) {
    if (it instanceof HTMLSelectElement) it.selectedIndex = 0;
    else Object.assign(it, it.matches('[type=checkbox]') ? { checked: false } : { value: '' });
  }
}

/** @param {Page} page @param {Upload} upload @param {() => void} changed */
export function importer(page, { noun, accepts, fields, send, next, isStrict, columnHelp }, changed) {
  /** @type {File[]} */
  let files = [];
  /** @type {HTMLFormElement} */
  let element;

  const preview = page.task(async (signal) => {
    if (files.length !== 1) throw new Failure('Choose one file at a time.');
    return send(files[0], valuesOf(element), { dry_run: true }, signal).catch((/** @type {Failure} */ error) => {
      if (namesOption(error.problem)) element.querySelector('details')?.setAttribute('open', '');
      throw error;
    });
  });
  const importing = page.task(async (signal) => {
    const result = await send(files[0], valuesOf(element), {}, signal).finally(changed);
    files = [];
    resetOptions(element);
    preview.clear();
    return result;
  });

  function showPreview() {
    importing.clear();
    preview.run();
  }

  /** @param {File[]} given @param {HTMLFormElement} form */
  function take(given, form) {
    if (areOthers(files, given)) resetOptions(form);
    [files, element] = [given, form];
    showPreview();
  }

  /** @param {Api.UploadResult} it */
  const remarks = ({ lines, rejects, ...rest }) => [
    // That note repeats the table.
    notesOf(rest)
      .filter((it) => !is(it, 'invalid_exemption_rows'))
      .map((it) => hint(explained(it))),
    table('Rows with problems', lines, { Line: (it) => it.line, Problem: rowProblem }),
    rejects ? row(button('Download these rows', () => save(`rejected-${noun}s.csv`, rejects))) : '',
  ];

  /** @param {Api.UploadResult} it */
  const refused = (it) => [
    note(
      'bad',
      html`<b>This file cannot be imported: it has ${some(it.rejected, 'invalid row')}.</b>`,
      ' Correct or delete the rows below in your file, then drop it here again.',
    ),
    remarks(it),
  ];

  /** @param {Api.UploadResult} it */
  const previewed = (it) => [
    note(
      it.rejected ? 'warn' : 'info',
      html`<b>${Number.isNaN(it.valid) ? 'Ready' : some(it.valid, noun)} to import${it.rejected ? `, ${some(it.rejected, 'invalid row')}` : ''}.</b>`,
      it.removed ? ` ${count(it.removed)} will be withdrawn.` : '',
      ' Nothing is saved until you select Import.',
    ),
    table('Columns', it.columns, { Column: (it) => it.name, 'Read as': (it) => it.meaning.replaceAll('_', ' ') }),
    it.columns.length ? hint(columnHelp) : '',
    remarks(it),
    row(primary('Import', () => element.reportValidity() && importing.once())),
  ];

  /** @param {Api.UploadResult} it */
  const imported = (it) => [
    note(
      it.rejected ? 'bad' : 'good',
      html`<b>Imported ${some(it.applied, noun)}.</b> `,
      it.rejected ? `${some(it.rejected, 'row')} could not be imported. Correct and import them separately. ` : '',
      it.superseded
        ? `${count(it.superseded)} did not apply because of a newer opt-out, revocation or exemption. `
        : '',
      next,
    ),
    remarks(it),
  ];

  /** A name does not change how the file is read. @param {Event} event */
  const edited = (event) => /** @type {HTMLInputElement} */ (event.target).name === 'your_name' || preview.clear();

  return () => [
    html`<div @input=${edited}>${form(
      () => files.length && showPreview(),
      dropZone(accepts, files, take),
      fields(),
      files.length && !preview.value && !preview.busy ? row(primary('Preview', showPreview)) : '',
    )}</div>`,
    outcome(preview, (it) => (isStrict && it.rejected ? refused(it) : previewed(it))),
    outcome(importing, imported),
  ];
}
