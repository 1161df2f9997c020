// The API's notes on the screen. Red is a failure, amber is a decision that has a risk, and the rest is plain text.

import { explained } from './advice.js';
import { hint, html, note } from './ui.js';

/** A note from an older router has no level, and counts as a warning. @param {Diagnostic} it */
export const isWarning = (it) => it.level !== 'info';

/** A result that needs no decision. @type {(...content: unknown[]) => unknown} */
export const plain = (...content) => html`<div class="plain">${content}</div>`;

/** @type {(isRisky: unknown, ...content: unknown[]) => unknown} */
export const warningIf = (isRisky, ...content) => (isRisky ? note('warn', content) : plain(content));

/** A note in the form that its level calls for. @param {Diagnostic} it @param {unknown} content */
export const noteOf = (it, content = explained(it)) => (isWarning(it) ? note('warn', content) : hint(content));
