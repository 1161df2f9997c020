// Scrubbing a lead file. Results are shown only next to the file and options that produced them.

import { call, Failure, request } from '../../api.js';
import { areOthers, dropZone, save } from '../../files.js';
import { some } from '../../format.js';
import { recordedName, session } from '../../session.js';
import {
  button,
  card,
  field,
  form,
  hint,
  html,
  moreOptions,
  note,
  outcome,
  primary,
  row,
  select,
  shown,
  submit,
  table,
} from '../../ui.js';
import { sentence } from '../../words.js';
import { members, unpack } from '../../zip.js';
import { callFields } from '../check/checks.js';
import { skipsConsent, summary } from './summary.js';

const ROUTE = 'POST /api/v1/dnc/scrub';

/** @type {Choice[]} */
const MODES = [
  ['split', 'Block the whole row'],
  ['blank_blocked', 'Blank blocked numbers'],
  ['annotate', 'Add verdict columns'],
];

/** @param {Page} page */
export default function scrub(page) {
  /** @type {File[]} */
  let files = [];
  /** The phone columns as typed. Undefined unless the file was unreadable. @type {string | undefined} */
  let typed;
  /** The indexes of the phone columns. Undefined until the user changes the preview's. @type {number[] | undefined} */
  let chosen;
  /** The country code of numbers that have none, as typed. */
  let country = '';
  /** The fraction of the current upload that has been sent. */
  let sent = 0;
  let canceled = false;

  /** @param {AbortSignal} signal @param {Query} query @returns {RequestOptions} */
  function upload(signal, query) {
    sent = 0;
    return {
      body: files[0],
      headers: { 'content-type': 'application/octet-stream' },
      query: {
        file_name: files[0].name,
        csv_column: chosen?.map((at) => at + 1).join() ?? typed,
        default_country: country.replace(/^\+/, '') || undefined,
        ...query,
      },
      signal,
      seconds: 3600,
      readOnly: true,
      progress(fraction) {
        sent = fraction;
        page.draw();
      },
    };
  }

  const preview = page.task(async (signal) => {
    if (files.length !== 1) throw new Failure('Choose one file.');
    return call(ROUTE, upload(signal, { dry_run: true })).catch((error) => {
      if (!signal.aborted) typed ??= '';
      throw error;
    });
  });
  const results = page.task(async (signal, /** @type {Fields} */ { mode, with_hours: hours, ...call }) => {
    if (chosen?.length === 0) throw new Failure('Select at least one phone column.');
    const query = { ...call, with_hours: !!hours, checked_by: recordedName() || 'console', [mode]: mode !== 'split' };
    sent = 0;
    const isUnfiltered = await skipsConsent(call, signal);
    const zip = await request(ROUTE, upload(signal, query), (response) => response.blob());
    const contents = await members(zip);
    const json = contents.find(({ name }) => name === 'receipt.json');
    /** @type {ScrubReceipt} */
    const receipt = JSON.parse(await (await unpack(zip, json)).text());
    session.hasScrubbed = true;
    return { zip, contents, receipt, isUnfiltered };
  });
  const saving = page.task(async (signal, /** @type {string} */ name, /** @type {Blob | Promise<Blob>} */ content) => {
    const blob = await content;
    // A prefix keeps the results of different lead files apart.
    const prefixed = `${files[0].name.replace(/\.[^.]*$/, '')}-${name}`;
    if (!signal.aborted) save(prefixed, blob);
    return `Saved as ${prefixed}.`;
  });

  function discardResults() {
    canceled = results.busy;
    results.clear();
    saving.clear();
  }

  /** @param {string | undefined} columns */
  function discardPreview(columns) {
    [typed, chosen] = [columns, undefined];
    discardResults();
    preview.clear();
  }

  /** @param {File[]} given @param {HTMLFormElement} form */
  function take(given, form) {
    if (areOthers(files, given)) {
      form.reset();
      country = '';
    }
    files = given;
    discardPreview(undefined);
    preview.run();
  }

  function previewAgain() {
    discardPreview(typed?.trim());
    preview.run();
  }

  /** @param {Fields} fields */
  function start(fields) {
    if (results.busy) return;
    discardResults();
    results.run(fields).then(() => document.querySelector('.tiles')?.closest('section')?.scrollIntoView());
  }

  /** @param {string} work what the router does after the upload */
  const progress = (work) =>
    sent < 1
      ? row(html`<progress class="info" aria-label="Uploading" value=${sent}></progress>Uploading…`)
      : row(html`<progress class="info" aria-label=${work}></progress>${work}…`);

  /** @param {Api.ScrubTablePreview} sheet */
  function columnsOf({ name, columns, phone_columns: detected, sample, rows }) {
    const selected = chosen ?? detected;
    const labels = columns.map((column, at) => `${at + 1}. ${column}`);
    const toggle = (/** @type {number} */ at) => {
      // One choice applies to all sheets, so it starts with the columns of all.
      const all = new Set(chosen ?? preview.value?.tables.flatMap((it) => it.phone_columns));
      all[selected.includes(at) ? 'delete' : 'add'](at);
      chosen = [...all].sort((a, b) => a - b);
      discardResults();
    };
    const boxes = labels.map(
      (label, at) => html`<label class="checkbox">${label}<input type="checkbox" .checked=${selected.includes(at)}
        @change=${() => toggle(at)} /></label>`,
    );
    const cells = labels.map((label, at) => {
      const isPhone = selected.includes(at);
      const cell = (/** @type {string[]} */ values) => (isPhone ? html`<b>${values[at]}</b>` : values[at]);
      return [isPhone ? `${label} (phone)` : label, cell];
    });
    const skipped = detected.filter((at) => !selected.includes(at)).map((at) => columns[at]);
    return card(
      `${name}: ${some(rows, 'row')}`,
      html`<div role="group" aria-label="Phone columns to check in ${name}">${hint('Phone columns to check:')}${form(() => {}, boxes)}</div>`,
      html`<div role="status">${skipped.length ? note('warn', `The numbers in ${skipped.join(', ')} will not be checked.`) : ''}</div>`,
      table(`First rows of ${name}`, sample, Object.fromEntries(cells)),
    );
  }

  /** @param {Api.ScrubPreview} found */
  const remarks = ({ tables, notes }) => [
    hint('Review the phone columns below. Nothing is checked until you select Scrub.'),
    tables.length > 1 ? hint('If you change the phone columns, the same positions apply to every sheet.') : '',
    [...new Set(notes)].map((it) => note('', sentence(it))),
  ];

  /** @param {NonNullable<typeof results.value>} value */
  const downloads = ({ zip, contents }) =>
    row(
      contents.map((it) =>
        (it.name.startsWith('clean') ? primary : button)(`Download ${it.name}`, () =>
          saving.run(it.name, unpack(zip, it)),
        ),
      ),
      button('Download all as zip', () => saving.run('scrub.zip', zip)),
    );

  const retype = (/** @type {Event} */ event) => discardPreview(/** @type {HTMLInputElement} */ (event.target).value);
  const naming = html`<label>Phone columns<input placeholder="names or positions: Cell,3" @input=${retype} /></label>`;
  /** @param {Event} event */
  function changeCountry(event) {
    country = /** @type {HTMLInputElement} */ (event.target).value.trim();
    discardPreview(typed);
  }
  const countryField = html`<label>Default country code<input placeholder="1" @input=${changeCountry} /></label>`;
  const settings = [
    callFields(),
    select('If a row has a blocked number', 'mode', MODES),
    field('Add time zone and calling hours columns', 'with_hours', { type: 'checkbox' }),
    submit('Scrub'),
  ];
  return () => [
    card(
      'Lead file',
      form(
        previewAgain,
        dropZone('CSV or Excel. You get a preview first.', files, take),
        moreOptions(countryField),
        typed === undefined ? '' : naming,
        files.length && (typed !== undefined || !(preview.value || preview.busy)) ? submit('Preview') : '',
      ),
      html`<div role="status">${preview.busy ? progress('Reading the file') : shown(preview, remarks)}</div>`,
    ),
    preview.value?.tables.map(columnsOf),
    preview.value &&
      card(
        'Options',
        html`<div @input=${discardResults}>${form(start, settings)}</div>`,
        html`<div role="status">${results.busy ? progress('Checking the numbers') : shown(results, () => hint('The scrub is complete.'))}
        ${canceled ? note('', 'The scrub was canceled.') : ''}</div>`,
        results.busy ? row(button('Cancel', discardResults)) : '',
      ),
    results.value && card('Results', summary(results.value), downloads(results.value), outcome(saving)),
  ];
}
