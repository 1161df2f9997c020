// Loading files. Nothing is loaded but what a dry run has shown, with the very same files and settings.

import { call } from '../../api.js';
import { dropZone, save } from '../../files.js';
import { count, some } from '../../format.js';
import {
  badge,
  button,
  confirmed,
  field,
  folded,
  form,
  hint,
  html,
  note,
  outcome,
  row,
  submit,
  table,
} from '../../ui.js';

/** @typedef {{ files: File[], query: Query }} Load */

/** @param {Load} load @param {Query} more @param {RequestOptions} options */
function send({ files, query }, more, options = {}) {
  const body = new FormData();
  for (const file of files) body.append('file', file);
  return call('POST /api/v1/dnc/import', { body, query: { ...query, ...more }, seconds: 3600, ...options });
}

/** @param {Api.Import} found */
function findings(found) {
  const { rejects, rejects_left_out: leftOut } = found;
  const areas = table('Changes by area code', found.areas, {
    'Area code': (it) => [it.area ?? 'all', it.stopped ? badge('warn', 'exceeds the safety limit') : ''],
    Before: (it) => count(it.before),
    After: (it) => count(it.after),
  });
  return [
    note(
      'info',
      `Dry run: nothing was changed. ${some(found.processed, 'number')} read, ${some(found.failed, 'invalid row')}.`,
    ),
    found.files.slice(0, 10).map((it) => hint(`${it.name}: ${it.format}, dated ${it.list_date}. ${it.read_as}`)),
    found.objections.map((it) => note('warn', `${it.message}. What to do: ${it.remedy}.`)),
    found.notes.map(hint),
    hint('A dry run compares only counts. A list that removes too many numbers is held for review under Versions.'),
    found.areas.length > 5 ? folded('Changes by area code', areas) : areas,
    found.failed
      ? table('Invalid rows', found.bad_lines, {
          File: (it) => it.file,
          Line: (it) => it.line,
          Error: (it) => it.error,
        })
      : '',
    rejects ? row(button('Download invalid rows', () => save('failed-lines.csv', rejects))) : '',
    leftOut ? hint(`The download omits ${some(leftOut, 'row')}.`) : '',
  ];
}

/** @param {Page} page @param {() => void} changed */
export default function load(page, changed) {
  let registry = '';
  /** @type {File[]} */
  let files = [];

  const dryRun = page.task(async (signal, /** @type {Load} */ load) => {
    const all = { dry_run: true, rejects: true, max_bad_lines: 2 ** 32 - 1 };
    return { load, found: await send(load, all, { signal, readOnly: true }) };
  });
  const loading = page.task(async (_, /** @type {Load} */ load, /** @type {Query} */ more) => {
    const it = await send(load, more).finally(changed);
    return [
      `Version ${it.version} of ${it.registry} is now active: ${count(it.added)} added, ${count(it.dropped)} removed.`,
      it.notes.map(hint),
    ];
  });

  const theForm = () => document.querySelector('.drop')?.closest('form');

  /**
   * It never forces: a dry run does not know which numbers go. A version that is held has all that speaks against it.
   * @param {NonNullable<typeof dryRun.value>} tried
   */
  async function go({ load, found: { failed } }) {
    const effect = `${some(failed, 'invalid row')} will be skipped. Numbers in skipped rows will not be on the list.`;
    if (failed && !(await confirmed(`Load into ${registry} anyway?`, effect, 'Load anyway'))) return;
    forget();
    loading.once(load, { max_bad_lines: failed });
  }

  /** The next file must not get this one's date and areas. */
  function forget() {
    files = [];
    theForm()?.reset();
    dryRun.clear();
  }

  /** @param {Fields} fields */
  function tryOut({ covers, everywhere, add, ...fields }) {
    if (loading.busy) return;
    loading.clear();
    const query = {
      registry,
      ...fields,
      covers: covers
        .split(/[\s,]+/)
        .filter(Boolean)
        .join(),
      everywhere: !!everywhere,
      add: !!add,
    };
    if (files.length) dryRun.run({ files, query });
    else /** @type {HTMLElement} */ (document.querySelector('.drop')).click();
  }

  /** @param {File[]} given */
  function take(given) {
    files = given;
    dryRun.clear();
    theForm()?.requestSubmit();
  }

  const settings = () =>
    form(
      tryOut,
      dropZone('Drop or choose list files. A dry run comes first.', files, take),
      field('List date', 'list_date', { type: 'date' }),
      field('Area codes covered', 'covers', { hint: 'from the file' }),
      field('Phone columns', 'csv_column', { hint: 'detected' }),
      field('Default country code', 'default_country', { hint: 'as the registry' }),
      field('Covers all area codes', 'everywhere', { type: 'checkbox' }),
      field('Add to the current list', 'add', { type: 'checkbox' }),
      submit('Dry run'),
    );
  return {
    /** Begins anew, for this registry. @param {string} name */
    open(name) {
      if (name !== registry) forget();
      registry = name;
      if (!loading.busy) loading.clear();
      dryRun.clear();
    },
    view: () => [
      html`<div @input=${() => dryRun.clear()}>${settings()}</div>`,
      outcome(dryRun, (it) => [findings(it.found), row(button(`Load into ${registry}`, () => go(it)))]),
      outcome(loading),
    ],
  };
}
