// Controls that show a reader's state and apply a change immediately, unlike the fields of a form.

import { html } from '../ui.js';

/** @param {Event} event */
export const valueOf = (event) => /** @type {HTMLInputElement} */ (event.target).value.trim();

/** @param {string[][]} choices each a value and its text @param {string} chosen */
export const items = (choices, chosen) =>
  choices.map(([value, text]) => html`<option value=${value} .selected=${value === chosen}>${text}</option>`);

/** @param {string} label @param {string[][]} choices @param {string} value @param {(value: string) => void} set */
export function menu(label, choices, value, set) {
  const all = choices.some(([it]) => it === value) ? choices : [...choices, [value, value]];
  return html`<label>${label}<select @change=${(/** @type {Event} */ it) => set(valueOf(it))}>${items(all, value)}</select></label>`;
}

/** @param {string} label @param {string} hint @param {string} value @param {(value: string) => void} set */
export const textBox = (label, hint, value, set) =>
  html`<label>${label}<input placeholder=${hint} .value=${value} spellcheck="false"
    @change=${(/** @type {Event} */ it) => set(valueOf(it))} /></label>`;

/** @param {string} label @param {boolean} isChecked @param {() => void} toggle */
export const checkbox = (label, isChecked, toggle) =>
  html`<label class="checkbox">${label}<input type="checkbox" .checked=${isChecked} @change=${toggle} /></label>`;
