// The company's written DNC policy: storing a version, and downloading the one of the report's period.

import { call, Failure } from '../../api.js';
import { save } from '../../files.js';
import { date, day, time } from '../../format.js';
import { may, recordedName } from '../../session.js';
import { button, cardWith, field, hint, html, nameField } from '../../ui.js';

const MAX_KIB = 700;

/** @param {File | undefined} file */
async function encoded(file) {
  if (!file?.size) throw new Failure('This file is empty. Choose another one.');
  if (file.size > MAX_KIB * 1024)
    throw new Failure(`This file has ${Math.ceil(file.size / 1024)} KiB. Choose one of at most ${MAX_KIB} KiB.`);
  const bytes = new Uint8Array(await file.arrayBuffer());
  return btoa(Array.from(bytes, (it) => String.fromCharCode(it)).join(''));
}

/** @param {Api.Period} period @param {ReportContext} context */
function store(period, { zone, change, refresh }) {
  /** @type {File | undefined} */
  let file;
  const chosen = (/** @type {Event} */ event) => (file = /** @type {HTMLInputElement} */ (event.target).files?.[0]);
  const question = {
    title: 'Store the written policy',
    text: `Choose one file of at most ${MAX_KIB} KiB. Earlier versions stay in the audit log.`,
    action: 'Store',
    fields: [
      html`<label class="file wide">File<input type="file" required @change=${chosen} /></label>`,
      field('Effective date', 'date', { type: 'date', value: day(0, zone), required: true }),
      nameField(),
    ],
  };
  return change.ask(question, async (fields) => {
    const content = await encoded(file);
    const json = { file_name: file?.name, date: fields.date, content, stored_by: recordedName(fields) };
    const stored = await call('PUT /api/v1/dnc/reports/policy-document', { json, seconds: 120 });
    refresh();
    return `Stored ${stored.file_name}.${stored.date > period.end_date ? ' It takes effect after this period.' : ''}`;
  });
}

/** @param {Api.Period} period */
async function download(period) {
  const query = { date: period.end_date };
  const it = await call('GET /api/v1/dnc/reports/policy-document', { query, seconds: 600 });
  const bytes = Uint8Array.from(atob(it.content ?? ''), (it) => it.charCodeAt(0));
  save(it.file_name, bytes);
  return `Saved as ${it.file_name}.`;
}

/** @param {Api.PolicyDocument | null | undefined} policy @param {Api.Period} period @param {ReportContext} context */
export const writtenPolicy = (policy, period, context) =>
  cardWith(
    'Written DNC policy',
    [
      policy && button('Download the policy', () => context.change.run(() => download(period))),
      may('dnc:write') ? button(policy ? 'Store a new version' : 'Store the policy', () => store(period, context)) : '',
    ],
    policy
      ? html`<p><b>${policy.file_name}</b>, effective ${date(policy.date)}.
          <span class="hint">Stored ${policy.stored_by && `by ${policy.stored_by} `}on ${time(policy.stored_at, context.zone)}.</span></p>`
      : hint('None is stored for this period. The safe harbor requires written procedures.'),
  );
