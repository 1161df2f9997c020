// The preview of every kind of file: its settings, its grid, and what the user still has to decide.

import { is, notesOf } from '../advice.js';
import { capitalized } from '../format.js';
import { noteOf } from '../notes.js';
import { button, form, hint, html, note, primary, row, shown } from '../ui.js';
import { explainedInGrid, needsReadingOption } from './advice.js';
import { indexOf, NO_LAYOUT } from './choices.js';
import { grid } from './grid.js';
import { layoutUsed, savedLayouts } from './layouts.js';
import { progress } from './progress.js';
import { hasSettings, openSettings, settings } from './settings.js';

export { progress };

/** Buttons that settle a diagnostic. @param {Reader} reader @param {Diagnostic} it */
function remedies(reader, it) {
  const { layout, prefix, column } = /** @type {Fields} */ (it.params ?? {});
  if (is(it, 'layout_not_confirmed'))
    return [
      primary(`Use the layout “${layout}”`, () => reader.useLayout(layout)),
      button('Use no saved layout', () => reader.useLayout(NO_LAYOUT)),
    ];
  if (is(it, 'dial_prefix_missing'))
    return button(`Remove the prefix ${prefix}`, () => reader.set('dial_prefix', prefix));
  const at = reader.inspection && column ? indexOf(reader.inspection.layout, column) : -1;
  if (at >= 0 && is(it, 'date_column_unused'))
    return button(`Use “${column}” as the date of the request`, () => reader.setField([at], 'requested_at'));
  return '';
}

/** The file's open questions, with a button for each answer. @param {Reader} reader */
function questions(reader) {
  const { inspection, preview } = reader;
  if (!inspection || preview.busy || (reader.kind === 'list' && !preview.error)) return [];
  const { layout } = inspection;
  /** @param {Api.FileQuestion} question */
  function ask({ subject, answers, has_proposal }) {
    const choice = (/** @type {Api.FileAnswer} */ it, /** @type {number} */ at) =>
      (has_proposal && !at ? primary : button)(capitalized(it.label), () => reader.answer(layout, it));
    return html`<div role="group" aria-label=${subject}><b>${capitalized(subject)}</b>${row(answers.map(choice))}</div>`;
  }
  // These have a remedy or a setting of their own.
  const isOpen = (/** @type {Api.FileQuestion} */ it) =>
    !['layout', 'dial_prefix', 'time_zone'].includes(it.answers[0].parameter);
  return (inspection.questions ?? []).filter(isOpen).map(ask);
}

/** What the user must settle. The questions replace the problem's own text. @param {Reader} reader */
function openPoints(reader) {
  const open = questions(reader);
  const { problem } = reader;
  const alone = problem && { ...problem, message: problem.message.split('\n')[0] };
  if (!open.length) return alone ? remark(reader, alone) : '';
  const intro = hint('Answer here, or use the menus above the columns.');
  return [alone && (!alone.code || remedies(reader, alone)) ? remark(reader, alone) : '', note('warn', open, intro)];
}

/** A note or a warning about the file. @param {Reader} reader @param {Diagnostic} it */
export function remark(reader, it) {
  const buttons = remedies(reader, it);
  return noteOf(it, [explainedInGrid(it), buttons && row(buttons)]);
}

/** @param {Reader} reader */
function aboutSheets({ inspection, choices }) {
  if (!inspection || inspection.sheets.length < 2 || choices.settings.sheet) return '';
  return choices.fields.size || choices.filters.size
    ? note(
        'warn',
        'Your choices apply to the same column positions in every sheet. If the sheets differ, choose one in “Sheet”.',
      )
    : hint('These rows are from one sheet. To see another, or to read only one, choose it in “Sheet”.');
}

/** Whether detection has failed, or a reading option is in use. @param {Reader} reader @param {boolean} hasFailed */
function needsOptions(reader, hasFailed) {
  const found = /** @type {Partial<Api.UploadResult>} */ (reader.preview.value ?? {});
  const diagnostics = [...notesOf(found), ...(found.lines ?? []).flatMap((it) => it.diagnostic ?? [])];
  const isOneOfSeveral = (reader.inspection?.sheets.length ?? 0) > 1;
  return (
    hasFailed ||
    isOneOfSeveral ||
    Boolean(reader.problem || reader.layoutName) ||
    hasSettings(reader) ||
    diagnostics.some(needsReadingOption)
  );
}

/**
 * The result comes first, so that its button is near the top. The grid and the folded options follow.
 * @template T @param {Page} page @param {import('./reader.js').Reader<T>} reader
 * @param {(value: T) => unknown} result shows the dry run
 * @param {(error: import('../api.js').Failure) => unknown} [ownError] shows the failures that the page has a remedy for
 */
export function filePreview(page, reader, result, ownError) {
  const layouts = reader.kind === 'list' ? undefined : savedLayouts(page, reader);
  return () => {
    const { files, inspection, problem, preview, choices, kind } = reader;
    const isChanged = reader.layoutName && (choices.fields.size || choices.filters.size);
    const used = `${layoutUsed(reader.layoutName && inspection?.layout_name)}${isChanged ? ' Your changes are not saved.' : ''}`;
    const remedy = preview.error && ownError?.(preview.error);
    const isReadable = files.length === 1 || kind === 'list';
    const hasOptions = inspection || (isReadable && preview.error && !remedy);
    const awaitsZone = reader.lacksZone && !preview.error;
    const isStalled =
      files.length === 1 && kind !== 'list' && !(preview.value || preview.busy || problem || awaitsZone);
    const hasGrid = inspection && !(kind === 'list' && reader.isPlainList);
    const open = openSettings(reader);
    reader.showsOptions ||= needsOptions(reader, Boolean(preview.error && !remedy));
    const options = () => html`<details ?open=${reader.showsOptions}><summary>Reading options</summary>
      ${form(() => {}, layouts?.menu(), settings(reader), inspection && layouts?.buttons())}</details>`;
    return html`<div class="preview ${files.length ? 'chosen' : ''}">
      ${open.length ? form(() => {}, open) : ''}
      <div role="status">${openPoints(reader)}
      ${preview.busy ? progress(reader, 'Reading the file') : remedy || shown(preview, result)}
      ${isStalled ? row(button('Preview again', () => reader.refresh())) : ''}</div>
      ${hasGrid ? [grid(reader, inspection), hint(used), aboutSheets(reader)] : ''}
      ${hasOptions ? options() : ''}</div>`;
  };
}
