// Importing a file of opt-outs, removals, exemptions or calls. Only what a preview has shown is imported, with the same settings.

import { is, notesOf, rowProblem } from '../advice.js';
import { changes, confirmed } from '../changes.js';
import { areOthers, dropZone, save } from '../files.js';
import { date, some } from '../format.js';
import { noteOf, plain } from '../notes.js';
import { button, form, hint, html, note, outcome, primary, row, table, valuesOf } from '../ui.js';
import { mayUndo, undoImport } from '../undo.js';
import { advised, explainedInGrid, GRID_ADVICE } from './advice.js';
import { dispositions } from './dispositions.js';
import { achieved, actionOf, doubt, expected, NOUNS } from './effect.js';
import { layoutUsed } from './layouts.js';
import { filePreview, progress, remark } from './preview.js';
import { Reader } from './reader.js';

/** The notes that the effect and the table of rows do not repeat. @param {Api.UploadResult} result */
const otherNotes = (result) =>
  notesOf(result).filter(
    (it) => !is(it, 'invalid_exemption_rows', 'exemptions_ended', 'nothing_applied', 'effect_unknown'),
  );

/** A name or a reason does not change the effect. @param {Event} event */
const changesEffect = (event) =>
  /** @type {Element} */ (event.target).matches('[name]:not([name=your_name], [name=reason])');

/** @param {Page} page @param {Upload} upload @param {() => void} changed */
export function importer(page, { kind, accepts, fields, send, next, hasOwnFormat }, changed) {
  /** @type {HTMLFormElement} */
  let element;

  /** @param {Query} more @param {AbortSignal} signal @returns {Promise<Api.UploadResult>} */
  const upload = (more, signal) => send(valuesOf(element), (query) => reader.request({ ...query, ...more }, signal));
  const undoing = changes(page, changed);
  const reader = new Reader(page, {
    kind,
    hasOwnFormat,
    dryRun: (signal) => upload({ dry_run: true }, signal),
    discard() {
      importing.clear();
      undoing.clear();
    },
  });
  const meanings = dispositions(page, () => reader.refresh());
  const importing = page.task(async (signal) => {
    const { name } = reader.files[0];
    const result = await upload({}, signal).catch(advised).finally(changed);
    reader.clear();
    resetOptions();
    return { ...result, name };
  });

  /** The checkboxes and the date describe one file. */
  const resetOptions = () =>
    element.querySelectorAll('input').forEach((it) => (it.name === 'date' ? (it.value = '') : (it.checked = false)));

  /** @param {File[]} given @param {HTMLFormElement} form */
  function take(given, form) {
    element = form;
    if (areOthers(reader.files, given)) resetOptions();
    reader.take(given);
  }

  /** @param {Api.UploadResult} dryRun */
  async function start(dryRun) {
    const question = doubt(kind, dryRun);
    if (element.reportValidity() && (!question || (await confirmed(question)))) importing.once();
  }

  /** @param {Api.UploadResult} it */
  const badRows = ({ lines, rejects }) => [
    table('Rows with problems', lines, { Line: (it) => it.line, Problem: (it) => rowProblem(it, GRID_ADVICE) }),
    rejects ? row(button('Download these rows', () => save(`rejected-${NOUNS[kind]}s.csv`, rejects))) : '',
  ];

  /** Proposes the day on which the file was saved. @param {import('../api.js').Failure} error */
  function askForDate({ problem }) {
    if (!is({ code: problem.reason }, 'answer_date_missing')) return '';
    const saved = new Date(reader.files[0].lastModified).toLocaleDateString('sv');
    function use() {
      /** @type {HTMLInputElement} */ (element.elements.namedItem('date')).value = saved;
      reader.refresh();
    }
    return plain(
      `Neither the file nor its name has a date. Enter the day above. The file was saved on ${date(saved)}.`,
      row(primary(`Use ${date(saved)}`, use)),
    );
  }

  /** @param {Api.UploadResult} it */
  const action = (it) =>
    importing.busy
      ? progress(reader, 'Applying the file')
      : row(
          primary(actionOf(kind), () => start(it)),
          hint('Nothing has changed yet.'),
        );

  /** @param {Api.UploadResult} it */
  function previewed(it) {
    const isRefused = kind === 'exemptions' && it.rejected && !valuesOf(element).partial;
    return [
      isRefused
        ? note(
            'bad',
            html`<b>This file has ${some(it.rejected, 'invalid row')}.</b>`,
            ' Select “Skip invalid rows”, or correct the file and drop it here again.',
          )
        : expected(kind, it),
      otherNotes(it).map((it) =>
        is(it, 'dispositions_unknown')
          ? noteOf(it, [explainedInGrid(it), row(meanings.button(it))])
          : remark(reader, it),
      ),
      meanings.view(),
      badRows(it),
      isRefused ? '' : action(it),
    ];
  }
  const preview = filePreview(page, reader, previewed, askForDate);

  /** @param {Api.UploadResult & { name: string }} it */
  function imported(it) {
    const undo = () => undoImport(undoing, it.import_id ?? '', it.name, () => importing.clear());
    return [
      achieved(kind, it, next),
      hint(layoutUsed(it.layout_name)),
      otherNotes(it).map((it) => noteOf(it, explainedInGrid(it))),
      badRows(it),
      it.import_id && mayUndo(kind) ? row(button('Undo this import', undo)) : '',
    ];
  }

  const edited = (/** @type {Event} */ event) => changesEffect(event) && reader.preview.clear();
  /** A preview that started after the last input is current. @param {Event} event */
  function settled(event) {
    if (changesEffect(event) && reader.files.length && !reader.preview.value && !reader.preview.busy) reader.refresh();
  }
  return () => {
    // A step of Get started that was closed comes back with a new, empty form.
    if (reader.files.length && !element.isConnected) reader.clear();
    return [
      html`<div @input=${edited} @change=${settled}>${form(() => {}, dropZone(accepts, reader.files, take), fields?.())}</div>`,
      preview(),
      outcome(importing, imported),
      undoing.view(),
    ];
  };
}
