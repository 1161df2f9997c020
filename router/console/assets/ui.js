// The parts that pages are made of. lit-html puts every value in as text, never as markup.

import { html, nothing, render } from '/console/vendor/lit-html.js';

import { icon } from './icons.js';
import { PAGE_ROWS, paged } from './paging.js';
import { mayOpen } from './routes.js';
import { session } from './session.js';

export { html, render };

/** @type {(title: string, actions: unknown, ...content: unknown[]) => unknown} */
export const cardWith = (title, actions, ...content) =>
  html`<section><div class="title"><h2>${title}</h2><div class="row">${actions}</div></div>${content}</section>`;

/** @type {(title: string, ...content: unknown[]) => unknown} */
export const card = (title, ...content) => cardWith(title, '', ...content);

/** @type {(text: unknown) => unknown} */
export const hint = (text) => (text ? html`<p class="hint">${text}</p>` : '');

/** @type {(tone: Tone, text: unknown) => unknown} */
export const badge = (tone, text) => html`<span class="badge ${tone}">${text}</span>`;

/** @type {(tone: Tone, ...content: unknown[]) => unknown} */
export const note = (tone, ...content) => html`<div class="note ${tone}">${content}</div>`;

/** @type {(...content: unknown[]) => unknown} */
export const row = (...content) => html`<div class="row">${content}</div>`;

/** @type {(...content: unknown[]) => unknown} */
export const columns = (...content) => html`<div class="columns">${content}</div>`;

/** @type {(summary: string, ...content: unknown[]) => unknown} */
export const folded = (summary, ...content) => html`<details><summary>${summary}</summary>${content}</details>`;

/** Says why there is nothing to show, and what to do next. @type {(title: string, next: unknown, ...actions: unknown[]) => unknown} */
export const empty = (title, next, ...actions) =>
  html`<div class="empty"><b>${title}</b><p class="hint">${next}</p>${row(actions)}</div>`;

/** A link to another page, or nothing if the user may not open it. @type {(text: string, path: string, more?: { handover?: string, style?: string }) => unknown} */
export const link = (text, path, { handover = '', style = '' } = {}) =>
  mayOpen(path) ? html`<a class=${style} href=${path} @click=${() => (session.handover = handover)}>${text}</a>` : '';

/** Opens a page of the manual in a new tab. @type {(text: unknown, page: string) => unknown} */
export const manualLink = (text, page) => html`<a href="/console/manual/${page}.html" target="_blank">${text}</a>`;

/** `about` tells buttons of the same text apart for screen readers. @type {(text: string, click: () => unknown, about?: string) => unknown} */
export const button = (text, click, about) =>
  html`<button type="button" aria-label=${about ? `${text} ${about}` : nothing} @click=${click}>${text}</button>`;

/** @type {(text: string, click: () => unknown) => unknown} */
export const primary = (text, click) => html`<button type="button" class="primary" @click=${click}>${text}</button>`;

/** @type {(text: string) => unknown} */
export const submit = (text) => html`<button class="primary">${text}</button>`;

/** @type {(label: string, name: string, more?: FieldOptions) => unknown} */
export const field = (
  label,
  name,
  { type = 'text', value = '', hint = '', required = false, checked = false, autocomplete = '' } = {},
) =>
  html`<label class=${type}>${label}<input name=${name} type=${type} value=${value || nothing} ?checked=${checked}
    placeholder=${hint || nothing} ?required=${required} autocomplete=${autocomplete || nothing} spellcheck="false" /></label>`;

/** Asks for the name to record, unless a user is signed in. See `recordedName`. */
export const nameField = () =>
  session.info?.user ? '' : field('Your name', 'your_name', { required: true, value: session.name });

/** @type {(choices: Choice[], chosen?: string) => unknown} */
export const options = (choices, chosen) =>
  choices.map((choice) => {
    const [value, text] = Array.isArray(choice) ? choice : [choice, choice];
    return html`<option value=${value} ?selected=${value === chosen}>${text}</option>`;
  });

/** @type {(label: string, name: string, choices: Choice[], more?: FieldOptions) => unknown} */
export const select = (label, name, choices, { value, required = false } = {}) =>
  html`<label>${label}<select name=${name} ?required=${required}>${options(choices, value)}</select></label>`;

/** Trims all values except passwords. @type {(element: HTMLFormElement) => Fields} */
export const valuesOf = (element) =>
  Object.fromEntries(
    [...new FormData(element)].map(([name, value]) => [
      name,
      name.endsWith('password') ? String(value) : String(value).trim(),
    ]),
  );

/** A form that the browser neither sends nor remembers. @type {(send: Send, ...content: unknown[]) => unknown} */
export function form(send, ...content) {
  const sent = (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    const element = /** @type {HTMLFormElement} */ (event.target);
    send(valuesOf(element), element);
  };
  return html`<form class="row" autocomplete="off" @submit=${sent}>${content}</form>`;
}

/** The fields of a form that are rarely needed. @type {(...fields: unknown[]) => unknown} */
export const moreOptions = (...fields) => folded('More options', row(fields));

/** @type {(figures: Record<string, unknown>) => unknown} */
export const tiles = (figures) =>
  html`<dl class="tiles">${Object.entries(figures).map(([name, value]) => html`<div><dt>${name}</dt><dd>${value}</dd></div>`)}</dl>`;

/** Text to paste elsewhere. @param {string} name @param {string} text */
export function snippet(name, text) {
  const copy = async (/** @type {Event} */ event) => {
    const control = /** @type {HTMLElement} */ (event.currentTarget);
    getSelection()?.selectAllChildren(/** @type {Element} */ (control.closest('figure')?.querySelector('pre')));
    // Pages without TLS have no clipboard API. The text is then selected for the keyboard.
    const copied = await navigator.clipboard?.writeText(text).then(
      () => true,
      () => false,
    );
    control.dataset.state = copied ? 'Copied' : 'Press Ctrl+C';
  };
  return html`<figure class="snippet"><figcaption>${name}<button type="button" aria-label="Copy ${name}"
    @click=${copy}>Copy</button></figcaption><pre tabindex="0">${text}</pre></figure>`;
}

/**
 * On a phone, each row becomes a card. A column named "Actions" has no visible heading.
 * @template T @param {string} name @param {T[]} rows @param {Record<string, (row: T) => unknown>} cells by heading
 * @param {unknown} whenEmpty
 */
export function table(name, rows, cells, whenEmpty = '') {
  if (!rows.length) return whenEmpty;
  const all = Object.entries(cells);
  const heading = (/** @type {string} */ text) =>
    html`<th scope="col"><span class=${text === 'Actions' ? 'unseen' : ''}>${text}</span></th>`;
  const line = (/** @type {T} */ item) =>
    html`<tr>${all.map(([label, cell]) => html`<td data-label=${label}><div>${cell(item)}</div></td>`)}</tr>`;
  const view = (
    /** @type {T[]} */ page,
  ) => html`<div class="scroll" tabindex="0" role="group" aria-label=${name}><table aria-label=${name}>
    <thead><tr>${Object.keys(cells).map(heading)}</tr></thead>
    <tbody>${page.map(line)}</tbody>
  </table></div>`;
  return rows.length > PAGE_ROWS ? paged(name, rows, view) : view(rows);
}

/** A failure, and where to look if it is the service's. @param {import('./api.js').Failure} error */
export function failure({ message, problem: { status = 0, request_id: id } }) {
  const where =
    link('See the health of the servers', '#/operations') || 'If it keeps failing, tell the person who runs dnc.';
  return note('bad', message, status >= 500 ? hint([where, id ? html` (request ID <code>${id}</code>)` : '']) : '');
}

/** A task's result, or why it has none. @template T @param {Shown<T>} task @param {(value: T) => unknown} view */
export function shown({ value, error, busy }, view) {
  if (error) return failure(error);
  if (value !== undefined) return view(value);
  return busy ? html`<p class="hint loading" aria-busy="true">Loading…</p>` : '';
}

/** The same for what the user has started: screen readers announce it. @template T @param {Shown<T>} task @param {(value: T) => unknown} view */
export const outcome = (task, view = (value) => note('info', value)) =>
  html`<div role="status">${shown(task, view)}</div>`;

/** A state in large letters. @type {(tone: Tone, symbol: Icon, headline: unknown, ...content: unknown[]) => unknown} */
export const status = (tone, symbol, headline, ...content) =>
  html`<div class="status ${tone}"><span>${icon(symbol)}</span><div><strong>${headline}</strong>${content}</div></div>`;
