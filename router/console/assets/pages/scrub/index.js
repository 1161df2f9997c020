// Scrubbing a lead file. Results are shown only next to the file and options that produced them.

import { is, notesOf } from '../../advice.js';
import { call, request } from '../../api.js';
import { confirmed } from '../../changes.js';
import { dropZone, save } from '../../files.js';
import { listed, some } from '../../format.js';
import { plain, warningIf } from '../../notes.js';
import { may, recordedName, session } from '../../session.js';
import {
  button,
  card,
  cardWith,
  field,
  folded,
  form,
  hint,
  html,
  outcome,
  primary,
  row,
  select,
  shown,
  valuesOf,
} from '../../ui.js';
import { advised } from '../../upload/advice.js';
import { filePreview, progress, remark } from '../../upload/preview.js';
import { Reader } from '../../upload/reader.js';
import { members, unpack } from '../../zip.js';
import { callFields } from '../check/checks.js';
import { skipsConsent, summary } from './summary.js';
import { marking, STORED_SOURCE } from './use.js';

const ROUTE = 'POST /api/v1/dnc/scrub';

/** @type {Choice[]} */
const MODES = [
  ['split', 'Block the whole row'],
  ['blank_blocked', 'Blank blocked numbers'],
  ['annotate', 'Add verdict columns'],
];

/** Whether the router has stored a scrub's results; `undefined` if it does not say. @param {ScrubReceipt} receipt @param {AbortSignal} signal */
async function isStored(receipt, signal) {
  if (!may('compliance:read') || notesOf(receipt).some((it) => is(it, 'results_not_kept'))) return false;
  const latest = await call('GET /api/v1/dnc/history', { query: { kind: 'scrub', limit: 25 }, signal }).catch(
    () => undefined,
  );
  return latest?.records.some((it) => it.sha256 === receipt.input.sha256 && it.source === STORED_SOURCE);
}

/** @param {Page} page */
export default function scrub(page) {
  let [canceled, isSaved] = [false, false];
  const inUse = marking(page);

  /** @type {Reader<Api.ScrubPreview>} */
  const reader = new Reader(page, {
    kind: 'leads',
    dryRun: (signal) => call(ROUTE, reader.request({ dry_run: true }, signal)),
    discard: discardResults,
  });
  const results = page.task(
    async (signal, /** @type {Fields} */ { mode, with_hours: hours, with_warnings: warnings, ...call }) => {
      const query = {
        ...call,
        with_hours: !!hours,
        with_warnings: !!warnings,
        checked_by: recordedName() || 'console',
        [mode]: mode !== 'split',
      };
      const options = { ...reader.request(query, signal), readOnly: true };
      const isUnfiltered = await skipsConsent(signal);
      const zip = await request(ROUTE, options, (response) => response.blob()).catch(advised);
      const contents = await members(zip);
      const json = contents.find(({ name }) => name === 'receipt.json');
      /** @type {ScrubReceipt} */
      const receipt = JSON.parse(await (await unpack(zip, json)).text());
      session.hasScrubbed = true;
      return { zip, contents, receipt, isUnfiltered, isStored: await isStored(receipt, signal) };
    },
  );
  const saving = page.task(async (signal, /** @type {string} */ name, /** @type {Blob | Promise<Blob>} */ content) => {
    const blob = await content;
    // A prefix keeps the results of different lead files apart.
    const prefixed = `${reader.files[0].name.replace(/\.[^.]*$/, '')}-${name}`;
    if (!signal.aborted) save(prefixed, blob);
    isSaved = true;
    return `Saved as ${prefixed}.`;
  });

  function discardResults() {
    [canceled, isSaved] = [results.busy, false];
    results.clear();
    saving.clear();
    inUse.clear();
  }

  /** Returns to the file, after asking if that loses the results. @param {() => void} next */
  async function leaveResults(next) {
    const question = { title: 'Discard these results?', text: 'You have not downloaded them.', action: 'Discard' };
    if (!isSaved && !results.value?.isStored && !(await confirmed(question))) return;
    discardResults();
    next();
    page.draw();
  }

  async function start() {
    if (results.busy || !reader.preview.value) return;
    discardResults();
    await results.run(valuesOf(/** @type {HTMLFormElement} */ (document.querySelector('#scrub-options form'))));
    if (results.value) document.getElementById('scrub-results')?.focus({ preventScroll: true });
    if (results.value) scrollTo(0, 0);
  }

  /** @param {Api.ScrubTablePreview} sheet */
  function plan({ name, columns, phone_columns: phones, rows, sample }) {
    const label = (/** @type {number} */ at) => columns[at] || `column ${at + 1}`;
    const hasNumbers = (/** @type {number} */ at) => sample.some((cells) => /(\d[\s().-]*){10}/.test(cells[at]));
    const skipped = [...reader.choices.fields.keys()].filter((at) => !phones.includes(at) && hasNumbers(at));
    return warningIf(
      !rows || skipped.length,
      html`<b>${name}: ${some(rows, 'row')}.</b> The scrub checks ${listed(phones.map(label), 12)}.`,
      skipped.length ? ` The numbers in ${listed(skipped.map(label))} will not be checked.` : '',
    );
  }

  const preview = filePreview(page, reader, (found) => [
    found.tables.map(plan),
    [...new Map(notesOf(found).map((it) => [it.message, it])).values()].map((it) => remark(reader, it)),
    results.busy
      ? row(progress(reader, 'Checking the numbers'), button('Cancel', discardResults))
      : [row(primary('Scrub', start)), shown(results, () => '')],
  ]);

  /** @param {NonNullable<typeof results.value>} value */
  function resultCard(value) {
    const { zip, contents, receipt } = value;
    const isMain = (/** @type {{ name: string }} */ it) =>
      it.name.startsWith(receipt.rows.clean ? 'clean' : 'blocked') || it.name.startsWith('annotated');
    const downloadOf = (/** @type {(typeof contents)[number]} */ it) =>
      (isMain(it) ? primary : button)(`Download ${it.name}`, () => saving.run(it.name, unpack(zip, it)));
    const content = summary(value, {
      main: [
        contents.filter(isMain).map(downloadOf),
        value.isStored !== false && receipt.rows.clean ? inUse.button(receipt.scrub_id) : '',
      ],
      outcome: [outcome(saving, plain), inUse.view()],
      more: [
        contents.filter((it) => !isMain(it)).map(downloadOf),
        button('Download all as zip', () => saving.run('scrub.zip', zip)),
      ],
    });
    const exits = [
      button('Change the options', () => leaveResults(() => {})),
      button('Scrub another file', () => leaveResults(() => reader.clear())),
    ];
    return html`<div id="scrub-results" tabindex="-1">${cardWith(`Results of ${receipt.input.name}`, exits, content)}</div>`;
  }

  const settings = () => [
    callFields(),
    select('If a row has a blocked number', 'mode', MODES),
    field('Add time zone and calling hours columns', 'with_hours', { type: 'checkbox' }),
    field('Add a column with warnings', 'with_warnings', { type: 'checkbox' }),
  ];
  // The options stay while a file is read again, so that a change of a column does not empty the brand.
  const fileCard = () =>
    card(
      'Lead file',
      form(
        () => {},
        dropZone('CSV or Excel. You get a preview first.', reader.files, (files) => reader.take(files)),
      ),
      preview(),
      reader.inspection &&
        html`<div id="scrub-options" @input=${discardResults}>${folded('Campaign and output options', form(start, settings()))}</div>`,
      html`<div role="status">${hint(canceled && 'The scrub was canceled.')}</div>`,
    );
  return () => [
    results.value ? resultCard(results.value) : '',
    html`<div ?hidden=${Boolean(results.value)}>${fileCard()}</div>`,
  ];
}
