// Uploading list files. Only what a preview has shown is loaded, with the same files and settings.

import { explained, is, notesOf, rowProblem } from '../../advice.js';
import { call, Failure } from '../../api.js';
import { confirmed } from '../../changes.js';
import { areOthers, dropZone, save } from '../../files.js';
import { count, date, day, listed, some, split } from '../../format.js';
import { isWarning, noteOf, plain, warningIf } from '../../notes.js';
import {
  badge,
  button,
  field,
  folded,
  form,
  hint,
  html,
  link,
  moreOptions,
  note,
  outcome,
  primary,
  row,
  submit,
  table,
  valuesOf,
} from '../../ui.js';
import { GRID_ADVICE } from '../../upload/advice.js';
import { queryOf } from '../../upload/choices.js';
import { filePreview } from '../../upload/preview.js';
import { progress } from '../../upload/progress.js';
import { Reader } from '../../upload/reader.js';
import { listName, sentence } from '../../words.js';
import { areaQuestion, proposeAreas } from './states.js';

/** @typedef {{ files: File[], query: Query }} Load */
/** @typedef {{ load: Load, found: Api.Import }} Previewed */

/** The FTC's file for an area code has hundreds of thousands of numbers. One with fewer than this is probably another file. */
const PLAUSIBLE_NUMBERS = 10_000;

/** How long a national list may be used, by 16 CFR 310.4(b)(3)(iv). */
const FEDERAL_DAYS = 31;

const WRONG_FILE = 'If this is the wrong file, people on the National DNC Registry will show as safe to call.';

const TAKES_ADDITIONS = ['litigation', 'partner', 'wireless'];

/** Such a file lacks more than its last line. @param {Api.Import} found */
const isTruncated = (found) =>
  notesOf(found).some((it) => is(it, 'last_line_truncated')) ||
  // A router of release 0.3 sends no reasons.
  found.bad_lines.some((it) => !it.reason && `${it.error}${found.rejects}`.includes('the last line may be truncated'));

/** @param {string} type @param {string} message the router's, which names the file */
const incomplete = (type, message = '') =>
  note(
    'bad',
    html`<b>The download is incomplete. Download the file again.</b>`,
    ' It is cut off, so it cannot be loaded: the missing numbers would show as safe to call.',
    hint(message),
    type === 'federal' ? '' : hint('If you made this file and it is complete, add a line break after its last line.'),
  );

/** @param {Failure | undefined} error */
const isRejectedAsTruncated = (error) => is({ code: error?.problem.reason }, 'file_truncated');

/** A note without a code is from an older router, and could be that warning. @param {Diagnostic} it */
const mayBeIncomplete = (it) => is(it, 'list_may_be_incomplete', 'list_has_personal_data', 'unspecified');

/** @param {Load} load @param {Query} more @param {RequestOptions} options */
function send({ files, query }, more, options = {}) {
  const body = new FormData();
  for (const file of files) body.append('file', file);
  return call('POST /api/v1/dnc/import', { body, query: { ...query, ...more }, seconds: 3600, ...options });
}

/** The FTC's files have its own formats, and name their area codes. @param {Previewed} previewed */
const isFromFtc = ({ load, found }) => !load.query.covers && found.files.every((it) => /^ftc|xml/.test(it.format));

/** A first load has no earlier version that the router could compare it with. @param {Previewed} previewed @param {string} type */
function implausibility(previewed, type) {
  const { areas } = previewed.found;
  // The row without an area code is the total.
  const parts = areas.some((it) => it.area) ? areas.filter((it) => it.area) : areas;
  const first = parts.filter((it) => type === 'federal' && !it.before);
  const small = first.filter((it) => it.after < PLAUSIBLE_NUMBERS);
  if (first.length && !small.length && !isFromFtc(previewed))
    return `This file does not have the name and format of an FTC download. ${WRONG_FILE}`;
  const counts = small.map(
    (it) => `${some(it.after, 'number')} for ${it.area ? `area code ${it.area}` : 'the whole country'}`,
  );
  return small.length
    ? `This upload has only ${listed(counts)}. An FTC file usually has hundreds of thousands for each area code. ${WRONG_FILE}`
    : '';
}

/** @param {Api.Import['objections'][number]} objection @param {string} type */
function remedy(objection, type) {
  if (objection.kind !== 'drops') return sentence(objection.remedy);
  const add = TAKES_ADDITIONS.includes(type) ? ' To keep the current numbers, select “Add to the current list”.' : '';
  return `Confirm that the file is complete and is for this list. If it was cut off, download it again and upload it without saving it in Excel.${add}`;
}

/** @param {Previewed} previewed @param {string} type @param {unknown} actions */
function findings(previewed, type, actions) {
  const { found } = previewed;
  const { rejects, rejects_left_out: leftOut, failed } = found;
  const doubt = implausibility(previewed, type);
  const areas = table('Changes by area code', found.areas, {
    'Area code': (it) => [it.area ?? 'Total', ' ', it.stopped ? badge('warn', 'exceeds the safety limit') : ''],
    'Numbers now': (it) => count(it.before),
    'After loading': (it) => count(it.after),
  });
  const areaCount = found.areas.filter((it) => it.area).length;
  const dates = listed([...new Set(found.files.map((it) => date(it.list_date)))]);
  const old = found.files.filter((it) => type === 'federal' && it.list_date && it.list_date < day(FEDERAL_DAYS));
  return [
    isTruncated(found) ? incomplete(type) : '',
    warningIf(
      failed,
      html`<b>${some(found.processed, 'number')} read${failed ? `, ${some(failed, 'invalid row')}` : ''}.</b>`,
      ` Dated ${dates}. Nothing has changed yet.`,
    ),
    old.length
      ? note(
          'warn',
          `More than ${FEDERAL_DAYS} days old: ${listed(old.map((it) => it.name))}. Download a current file.`,
        )
      : '',
    doubt && note('warn', doubt),
    notesOf(found)
      .filter((it) => isWarning(it) && !is(it, 'last_line_truncated'))
      .map((it) => noteOf(it)),
    found.objections.map((it) => note('warn', `${sentence(it.message)} ${remedy(it, type)}`)),
    actions,
    areaCount > 4 ? folded(`Changes in ${areaCount} area codes`, areas) : areas,
    table('Invalid rows', found.bad_lines, {
      File: (it) => it.file,
      Line: (it) => it.line,
      Problem: (it) => rowProblem(it, GRID_ADVICE),
    }),
    rejects ? row(button('Download invalid rows', () => save('failed-lines.csv', rejects))) : '',
    leftOut ? hint(`The download omits ${some(leftOut, 'row')}.`) : '',
    folded(
      'How the files were read',
      found.files.slice(0, 10).map((it) => hint(`${it.name}: ${it.read_as}`)),
      notesOf(found)
        .filter((it) => !isWarning(it))
        .map((it) => hint(explained(it))),
    ),
  ];
}

/** @param {Page} page @param {ListName} list @param {() => void} changed */
export default function load(page, list, changed) {
  /** @type {HTMLFormElement} */
  let element;
  /** Shown instead of the preview's error. @type {import('./states.js').AreaProposal | undefined} */
  let proposal;

  /** The upload of the load itself. @type {{ files: File[], upload: UploadState }} */
  let sending = { files: [], upload: { sent: 0 } };

  const input = (/** @type {string} */ name) => /** @type {HTMLInputElement} */ (element.elements.namedItem(name));

  /** @param {AbortSignal} signal @returns {Promise<Previewed>} */
  async function dryRun(signal) {
    const { covers, everywhere, add, ...fields } = valuesOf(element);
    const query = {
      ...fields,
      ...queryOf(reader.choices),
      layout: '',
      registry: list.registry,
      covers: split(covers).join(),
      everywhere: !!everywhere,
      add: !!add,
    };
    const load = { files: reader.files, query };
    const all = { dry_run: true, rejects: true, max_bad_lines: 2 ** 32 - 1 };
    const options = { signal, readOnly: true, progress: reader.request({}).progress };
    proposal = undefined;
    try {
      const found = await send(load, all, options);
      // A change list or a list with its own mapping is not read as the grid would show.
      if (found.files.some((it) => it.format !== 'csv')) reader.inspection = undefined;
      return { load, found };
    } catch (thrown) {
      let error = /** @type {Failure} */ (thrown);
      if (list.type === 'state' && is({ code: error.problem.reason }, 'coverage_missing')) {
        // The file may also lack a date, which has its own proposal.
        const whole = await send(load, { ...all, everywhere: true }, options).catch((next) => void (error = next));
        if (whole?.kind === 'full') proposal = await proposeAreas(whole, list.registry, signal);
      }
      const reason = { code: error.problem?.reason };
      // The message usually names one of these fields.
      if (!isRejectedAsTruncated(error)) element.querySelector('details')?.setAttribute('open', '');
      // The first day of the month or quarter in the name cannot make the list look newer than it is.
      const proposed = is(reason, 'list_date_missing') && !fields.list_date && error.problem.params?.proposed_date;
      if (!proposed || reader.files.length > 1) throw error;
      input('list_date').value = String(proposed);
      return dryRun(signal);
    }
  }

  /** @type {Reader<Previewed>} */
  const reader = new Reader(page, {
    kind: 'list',
    dryRun,
    discard: () => loading.clear(),
    // The FTC's files are large, and have no columns to choose.
    hasOwnFormat: async ({ name }) =>
      list.type === 'wireless_blocks' || (list.type === 'federal' && !/\.(csv|xlsx?)$/i.test(name)),
  });
  const { preview } = reader;
  const loading = page.task(async (_, /** @type {Load} */ load, /** @type {Query} */ more) => {
    sending = { files: load.files, upload: { sent: 0 } };
    /** @param {UploadState} state */
    function onProgress(state) {
      sending.upload = state;
      page.draw();
    }
    const it = await send(load, more, { progress: onProgress })
      .catch((/** @type {Failure} */ error) => {
        const { held_version: held, objections = [] } = error.problem;
        if (!held) throw error;
        const why = objections.map(({ message }) => sentence(message)).join(' ');
        throw new Failure(
          `The upload is on hold and not in use, so its new numbers are not blocked. ${why} If it is correct, activate it under Versions.`,
        );
      })
      .finally(changed);
    return [
      plain(
        html`<b>The ${listName(list)} is active:</b> ${count(it.added)} added, ${count(it.dropped)} removed. `,
        link('Look up a number', '#/lookup'),
      ),
      notesOf(it)
        .filter((it) => !is(it, 'coverage_gap', 'federal_coverage_gap'))
        .map((it) => noteOf(it)),
    ];
  });

  /**
   * It never forces: a preview does not know which numbers would be removed. A held version has all failed safety checks.
   * @param {Previewed} previewed
   */
  async function go({ load, found }, more = {}) {
    const skipped =
      found.failed && `${some(found.failed, 'invalid row')} will be skipped, and will not be on the list.`;
    const gaps = notesOf(found).filter(mayBeIncomplete).map(explained);
    const doubt = [implausibility({ load, found }, list.type), ...gaps].filter(Boolean).join(' ');
    const text = [doubt, skipped].filter(Boolean).join(' ');
    const title = doubt ? 'Is this the right file, and complete?' : 'Skip the invalid rows?';
    const label = `This is the complete list${list.type === 'federal' ? ' from the FTC' : ''}`;
    const fields = doubt && field(label, 'sure', { type: 'checkbox', required: true });
    if (text && !(await confirmed({ title, text, fields, action: 'Load anyway' }))) return;
    // The next file must not get this one's date and area codes.
    reader.clear();
    element.reset();
    loading.once(load, { max_bad_lines: found.failed, ...more });
  }

  /** @param {Previewed} previewed */
  async function goUnchanged(previewed) {
    const text =
      "The list then gets this file's date. If this is an old download, people who were added since show as safe to call.";
    const fields = field('I downloaded this file from its publisher just now', 'sure', {
      type: 'checkbox',
      required: true,
    });
    if (await confirmed({ title: 'Is the list unchanged?', text, fields, action: 'Load as current' }))
      await go(previewed, { confirm_unchanged: true });
  }

  function showPreview() {
    if (reader.files.length && !loading.busy) reader.refresh();
  }

  function confirmAreas() {
    // Only a list for the whole state can have the numbers of people who moved there.
    if (proposal?.absent.length && !proposal.elsewhere.length)
      input('covers').value = proposal.counts.map((it) => it.area).join(', ');
    else input('everywhere').checked = true;
    showPreview();
  }

  /** @param {File[]} given @param {HTMLFormElement} form */
  function take(given, form) {
    if (areOthers(reader.files, given)) form.reset();
    element = form;
    reader.take(given);
  }

  /** @param {Failure} error */
  function ownError(error) {
    if (isRejectedAsTruncated(error)) return html`<div role="alert">${incomplete(list.type, error.message)}</div>`;
    if (proposal?.counts.length) return areaQuestion(proposal, confirmAreas);
    const { reason: code, params } = error.problem;
    if (is({ code }, 'list_date_missing'))
      return plain(`The name of ${params?.file} has no date. Enter the day on which the list was made in “List date”.`);
    if (is({ code }, 'coverage_missing'))
      return plain(
        'The file does not say which area codes it covers. Enter them in “Area codes covered”, or select “Covers all area codes”.',
      );
    return '';
  }

  /** @param {Previewed} it */
  const actions = (it) =>
    row(
      primary('Load this list', () => go(it)),
      notesOf(it.found).some((note) => is(note, 'list_unchanged'))
        ? button('The list is unchanged', () => goUnchanged(it))
        : '',
    );
  const previewed = filePreview(
    page,
    reader,
    (it) => findings(it, list.type, isTruncated(it.found) ? '' : actions(it)),
    ownError,
  );

  const settings = [
    field('List date', 'list_date', { type: 'date' }),
    field('Area codes covered', 'covers', { hint: 'from the file name' }),
    field('Covers all area codes', 'everywhere', { type: 'checkbox' }),
    TAKES_ADDITIONS.includes(list.type) ? field('Add to the current list', 'add', { type: 'checkbox' }) : '',
  ];
  const accepts =
    list.type === 'federal'
      ? 'One or many FTC files. You get a preview first.'
      : 'Text, CSV, Excel or zip. You get a preview first.';
  const view = () => [
    html`<div @input=${() => preview.clear()}>${form(
      showPreview,
      dropZone(accepts, reader.files, take),
      list.type === 'litigation'
        ? hint('Upload it again before it expires, even if it has not changed. Otherwise, all calls stop.')
        : '',
      // The FTC's file names make these unnecessary.
      list.type === 'federal' ? moreOptions(settings) : settings,
      reader.files.length && !preview.value && !preview.busy ? submit('Preview') : '',
    )}</div>`,
    previewed(),
    loading.busy
      ? html`<div role="status">${progress(sending, 'Loading the list')}</div>`
      : outcome(loading, (it) => it),
  ];
  return { view, clear: () => loading.busy || loading.clear() };
}
