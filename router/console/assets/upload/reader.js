// A chosen file, and how it is read. Each change inspects the file again, and then runs the page's dry run.

import { is, notesOf } from '../advice.js';
import { call, Failure } from '../api.js';
import { advised } from './advice.js';
import { detach, filtersOf, indexOf, newChoices, NO_LAYOUT, queryOf, withItem } from './choices.js';

/** The router inspects only the start of a list. */
const HEAD_BYTES = 1 << 20;

/** @param {AbortSignal} signal */
const companyZone = (signal) =>
  call('GET /api/v1/dnc/settings', { signal }).then(
    (it) => it.time_zone,
    () => undefined,
  );

/** @template T the result of the dry run */
export class Reader {
  /** @type {File[]} */
  files = [];
  choices = newChoices();
  /** The last inspection. It stays after a failure, so that a wrong choice can be taken back. @type {Inspection | undefined} */
  inspection;
  /** What the user must settle before the dry run. @type {Diagnostic | undefined} */
  problem;
  /** @type {UploadState} */
  upload = { sent: 0 };
  /** Whether the file's times need a time zone. */
  lacksZone = false;
  /** Whether the reading options are unfolded. They stay so for this file. */
  showsOptions = false;

  /** @param {Page} page @param {Reading<T>} reading */
  constructor(page, { kind, dryRun, discard, hasOwnFormat }) {
    this.page = page;
    this.kind = kind;
    this.discard = discard;
    /** It has a value only while that value is for the current file and choices. */
    this.preview = page.task(async (signal) => {
      if (kind === 'list') {
        if (!(await hasOwnFormat?.(this.files[0]))) await this.#inspectList(signal);
        return this.problem ? undefined : dryRun(signal).catch(advised);
      }
      if (this.files.length !== 1) throw new Failure('Choose one file at a time.');
      const read = async () => {
        if (!(await hasOwnFormat?.(this.files[0]))) await this.#inspect(signal).catch(advised);
        return this.problem ? undefined : dryRun(signal).catch(advised);
      };
      return this.#withZone(read, signal);
    });
  }

  /**
   * Reads the file. If its times turn out to have no zone, proposes the company's and reads it again.
   * @param {() => Promise<T | undefined>} read @param {AbortSignal} signal
   */
  async #withZone(read, signal) {
    let isMissing = false;
    const found = await read().catch((/** @type {Failure} */ error) => {
      isMissing = is({ code: error.problem?.reason }, 'time_zone_missing');
      if (isMissing) return undefined;
      throw error;
    });
    isMissing ||= notesOf(found ?? {}).some((it) => is(it, 'request_times_in_utc'));
    if (!isMissing || this.lacksZone) return found;
    const zone = await companyZone(signal);
    signal.throwIfAborted();
    this.lacksZone = true;
    if (!zone) return found;
    this.#keepLayout(false);
    this.choices.settings.time_zone = zone;
    return read();
  }

  /** A list can have a format that only its import knows, so the dry run decides. @param {AbortSignal} signal */
  async #inspectList(signal) {
    const [file] = this.files;
    const body = /\.(csv|tsv|txt)$/i.test(file.name) ? file.slice(0, HEAD_BYTES) : file;
    await this.#inspect(signal, { body }).catch((/** @type {Failure} */ error) => {
      signal.throwIfAborted();
      if (!error.problem.status) throw error;
    });
    if (this.problem?.code) this.problem = undefined;
  }

  /** @param {AbortSignal} signal @param {RequestOptions} more */
  async #inspect(signal, more = {}) {
    if (/\D/.test(this.choices.settings.header_row ?? ''))
      throw new Failure('Enter a line number in “Header row”, or 0 if the file has no header.');
    if ([...this.choices.filters.values()].some((it) => !it.values.length)) {
      this.problem = { message: 'Select at least one value under “Only rows where this is”.' };
      return;
    }
    const options = { ...this.request({ kind: this.kind }, signal), ...more, readOnly: true };
    const found = /** @type {Inspection} */ (await call('POST /api/v1/dnc/files/inspect', options));
    signal.throwIfAborted();
    // Once a sheet is chosen, the router names only that one.
    this.inspection = { ...found, sheets: this.inspection?.sheets ?? found.sheets };
    // Some files, such as vCards, are readable although they are not tables. The dry run decides.
    const mayBeNoTable = is(found.problem ?? {}, 'column_missing') && !this.choices.fields.size;
    const isList = this.isPlainList || (mayBeNoTable && !['exemptions', 'calls', 'reassigned'].includes(this.kind));
    this.problem = isList ? undefined : found.problem;
    this.page.draw();
  }

  /** The options of a request with the file and the choices. @param {Query} query @param {AbortSignal} [signal] @returns {RequestOptions} */
  request(query, signal) {
    this.upload = { sent: 0 };
    return {
      body: this.files[0],
      headers: { 'content-type': 'application/octet-stream' },
      query: { file_name: this.files[0].name, ...queryOf(this.choices), ...query },
      readOnly: Boolean(query.dry_run),
      seconds: 3600,
      signal,
      progress: (state) => {
        this.upload = state;
        this.page.draw();
      },
    };
  }

  /** A file of bare numbers has no columns to choose. */
  get isPlainList() {
    return this.inspection?.layout.columns.length === 1 && !this.inspection.layout.header_row;
  }

  /** The name of the saved layout in use; otherwise empty. */
  get layoutName() {
    const name = this.choices.settings.layout || this.inspection?.layout_name || '';
    return name === NO_LAYOUT ? '' : name;
  }

  /** The filters of the saved layout and of the user. */
  get filters() {
    const saved = this.layoutName && this.inspection ? filtersOf(this.inspection.layout) : [];
    return new Map([...saved, ...this.choices.filters]);
  }

  refresh() {
    this.problem = undefined;
    this.discard();
    this.preview.run();
  }

  /** Choices are by position, so none carries over to another file. */
  clear() {
    Object.assign(this, { files: [], choices: newChoices(), inspection: undefined, problem: undefined });
    this.lacksZone = this.showsOptions = false;
    this.preview.clear();
  }

  /** @param {File[]} files */
  take(files) {
    this.clear();
    this.files = files;
    this.refresh();
  }

  /** Starts again from a saved layout, or from detection. @param {string} layout */
  useLayout(layout) {
    this.lacksZone = false;
    const { sheet, apply_do_not_call } = this.choices.settings;
    this.choices = newChoices({ sheet, apply_do_not_call, layout });
    this.refresh();
  }

  /** @param {string} name a query parameter @param {string} value */
  set(name, value) {
    const { settings } = this.choices;
    // Another sheet or header has other columns.
    if (name === 'sheet') this.choices = newChoices({ ...settings, ignore_column: '', value: '', header_row: '' });
    else if (name === 'header_row')
      this.choices = newChoices({ ...settings, ignore_column: '', value: '', layout: NO_LAYOUT });
    else this.#keepLayout(!value || name === 'default_country');
    this.choices.settings[name] = value;
    this.refresh();
  }

  /** @param {number[]} indexes @param {string} field */
  setField(indexes, field) {
    this.#keepLayout(indexes.some((at) => this.filters.has(at)));
    for (const at of indexes) {
      this.choices.fields.set(at, field);
      this.choices.filters.delete(at);
    }
    this.refresh();
  }

  /** @param {number} at @param {RowFilter} filter */
  setFilter(at, filter) {
    this.#keepLayout(this.filters.has(at) && !this.choices.filters.has(at));
    this.choices.filters.set(at, filter);
    this.refresh();
  }

  /** Answers one of the inspection's questions. @param {Api.Layout} layout @param {Api.FileAnswer} answer */
  answer(layout, { parameter, item }) {
    const [, field, column] = /^(.*?)=(.*)$/s.exec(item) ?? [];
    if (parameter === 'column') this.setField([indexOf(layout, column)], field);
    else if (parameter === 'ignore_column') this.setField([indexOf(layout, item)], 'ignore');
    else if (parameter === 'where') this.setFilter(...filtersOf({ ...layout, filters: [item] })[0]);
    else if (parameter === 'layout') this.useLayout(item);
    else this.set(parameter, parameter === 'value' ? withItem(this.choices.settings.value, item) : item);
  }

  /** A choice turns automatic layouts off, so the one in use is named, or copied. @param {boolean} takesAway */
  #keepLayout(takesAway) {
    if (!this.layoutName) return;
    if (takesAway && this.inspection?.layout_name === this.layoutName) detach(this.choices, this.inspection.layout);
    else this.choices.settings.layout = this.layoutName;
  }
}
