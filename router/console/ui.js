// The parts that pages are made of. lit-html puts every value in as text, never as markup.

import { html, nothing, render } from '/console/vendor/lit-html.js';

export { html, render };

/** @type {(title: string, ...content: unknown[]) => unknown} */
export const card = (title, ...content) => html`<section><h2>${title}</h2>${content}</section>`;

/** @type {(text: unknown) => unknown} */
export const hint = (text) => html`<p class="hint">${text}</p>`;

/** @type {(tone: Tone, text: unknown) => unknown} */
export const badge = (tone, text) => html`<span class="badge ${tone}">${text}</span>`;

/** @type {(tone: Tone, ...content: unknown[]) => unknown} */
export const note = (tone, ...content) => html`<div class="note ${tone}">${content}</div>`;

/** @type {(...content: unknown[]) => unknown} */
export const row = (...content) => html`<div class="row">${content}</div>`;

/** @type {(...content: unknown[]) => unknown} */
export const columns = (...content) => html`<div class="columns">${content}</div>`;

/** @type {(summary: string, content: unknown) => unknown} */
export const folded = (summary, content) => html`<details><summary>${summary}</summary>${content}</details>`;

/** `about` tells buttons of the same text apart for screen readers. @type {(text: string, click: () => unknown, about?: string) => unknown} */
export const button = (text, click, about) =>
  html`<button type="button" aria-label=${about ? `${text} ${about}` : nothing} @click=${click}>${text}</button>`;

/** @type {(text: string) => unknown} */
export const submit = (text) => html`<button class="primary">${text}</button>`;

/** @type {(label: string, name: string, more?: FieldOptions) => unknown} */
export const field = (label, name, { type = 'text', value = '', hint = '', required = false } = {}) =>
  html`<label class=${type}>${label}<input name=${name} type=${type} value=${value || nothing}
    placeholder=${hint || nothing} ?required=${required} spellcheck="false" /></label>`;

/** @type {(choices: Choice[], chosen?: string) => unknown} */
export const options = (choices, chosen) =>
  choices.map((choice) => {
    const [value, text] = Array.isArray(choice) ? choice : [choice, choice];
    return html`<option value=${value} .selected=${value === chosen}>${text}</option>`;
  });

/** @type {(label: string, name: string, choices: Choice[]) => unknown} */
export const select = (label, name, choices) =>
  html`<label>${label}<select name=${name}>${options(choices)}</select></label>`;

/** A form that the browser neither sends nor remembers. @type {(send: Send, ...content: unknown[]) => unknown} */
export function form(send, ...content) {
  const sent = (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    const element = /** @type {HTMLFormElement} */ (event.target);
    const fields = [...new FormData(element)].map(([name, value]) => [name, String(value).trim()]);
    send(Object.fromEntries(fields), element);
  };
  return html`<form class="row" autocomplete="off" @submit=${sent}>${content}</form>`;
}

/** @type {(figures: Record<string, unknown>) => unknown} */
export const tiles = (figures) =>
  html`<dl class="tiles">${Object.entries(figures).map(([name, value]) => html`<div><dt>${name}</dt><dd>${value}</dd></div>`)}</dl>`;

const MOST_ROWS = 1000;

/** @template T @param {string} name @param {T[]} rows @param {Record<string, (row: T) => unknown>} cells by heading */
export function table(name, rows, cells) {
  if (!rows.length) return hint(`${name}: none.`);
  const line = (/** @type {T} */ item) =>
    html`<tr>${Object.values(cells).map((cell) => html`<td>${cell(item)}</td>`)}</tr>`;
  return html`<div class="scroll" tabindex="0" role="group" aria-label=${name}><table aria-label=${name}>
    <thead><tr>${Object.keys(cells).map((heading) => html`<th scope="col">${heading}</th>`)}</tr></thead>
    <tbody>${rows.slice(0, MOST_ROWS).map(line)}</tbody>
  </table></div>${rows.length > MOST_ROWS ? hint(`Showing the first ${MOST_ROWS} of ${rows.length}.`) : ''}`;
}

/** What a task has brought, or why it has not. @template T @param {Shown<T>} task @param {(value: T) => unknown} view */
export function shown({ value, error, busy }, view) {
  if (error) {
    const { status = 0, request_id: id } = error.problem;
    return note(status === 403 ? '' : 'bad', error.message, status >= 500 && id ? hint(`Request ID: ${id}`) : '');
  }
  if (value !== undefined) return view(value);
  return busy ? html`<p class="hint" aria-busy="true">Loading…</p>` : '';
}

/** The same for what somebody has set off: screen readers say it. @template T @param {Shown<T>} task @param {(value: T) => unknown} view */
export const outcome = (task, view = (value) => note('info', value)) =>
  html`<div role="status">${shown(task, view)}</div>`;

/**
 * Asks before something that is hard to take back. Gives the dialog's fields, or nothing if the answer is no.
 * @param {string} question @param {string} effect @param {string} action @param {unknown[]} fields
 * @returns {Promise<Fields | undefined>}
 */
export function confirmed(question, effect, action, ...fields) {
  const dialog = document.createElement('dialog');
  dialog.ariaLabel = question;
  return new Promise((answer) => {
    const yes = (/** @type {Fields} */ values) => {
      answer(values);
      dialog.close();
    };
    const buttons = [button('Cancel', () => dialog.close()), html`<button class="danger">${action}</button>`];
    render(html`<h2>${question}</h2><p>${effect}</p>${form(yes, fields, row(buttons))}`, dialog);
    dialog.onclose = () => {
      answer(undefined);
      dialog.remove();
    };
    // As a part of the page it ends with the page.
    document.querySelector('main')?.appendChild(dialog).showModal();
  });
}
