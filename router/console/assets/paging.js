// A filter and pages for a table that has many rows.

import { html, render } from '/console/vendor/lit-html.js';

export const PAGE_ROWS = 100;

/** Ignores case and punctuation, so that a phone number is found however it is written. @param {string} text */
const simplified = (text) => text.toLowerCase().replace(/[^\p{L}\p{N}|]/gu, '');

/** @param {unknown} value @returns {string} */
const textOf = (value) =>
  value && typeof value === 'object' ? Object.values(value).map(textOf).join('|') : String(value ?? '');

/** Keeps the filter and the page while its table is drawn again. */
class PagedTable extends HTMLElement {
  #filter = '';
  #page = 0;
  /** @type {{ name: string, rows: unknown[], view: (rows: any[]) => unknown }} */
  #content = { name: '', rows: [], view: () => '' };

  /** @param {{ name: string, rows: unknown[], view: (rows: any[]) => unknown }} content */
  set content(content) {
    this.#content = content;
    this.#show(this.#page);
  }

  /** @param {number} page */
  #show(page) {
    const { name, rows, view } = this.#content;
    const found = this.#filter ? rows.filter((it) => simplified(textOf(it)).includes(this.#filter)) : rows;
    this.#page = Math.max(0, Math.min(page, Math.ceil(found.length / PAGE_ROWS) - 1));
    const start = this.#page * PAGE_ROWS;
    const end = Math.min(start + PAGE_ROWS, found.length);
    const filter = (/** @type {Event} */ event) => {
      this.#filter = simplified(/** @type {HTMLInputElement} */ (event.target).value);
      this.#show(0);
    };
    const [first, last, total] = [start + 1, end, found.length].map((it) => it.toLocaleString('en-US'));
    render(
      html`<div class="row">
        <input type="search" aria-label="Filter ${name}" placeholder="Filter" @input=${filter} />
        <button type="button" aria-label="Previous page of ${name}" ?disabled=${!start} @click=${() => this.#show(this.#page - 1)}>Previous</button>
        <button type="button" aria-label="Next page of ${name}" ?disabled=${end === found.length} @click=${() => this.#show(this.#page + 1)}>Next</button>
        <p class="hint" aria-live="polite">${found.length ? `${first} to ${last} of ${total}` : 'No row matches.'}</p>
      </div>${view(found.slice(start, end))}`,
      this,
    );
  }
}
customElements.define('paged-table', PagedTable);

/** @template T @param {string} name @param {T[]} rows @param {(rows: T[]) => unknown} view */
export const paged = (name, rows, view) => html`<paged-table .content=${{ name, rows, view }}></paged-table>`;
