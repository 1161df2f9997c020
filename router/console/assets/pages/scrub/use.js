// Marking a scrub as in use, from its results or from History.

import { call } from '../../api.js';
import { some } from '../../format.js';
import { plain } from '../../notes.js';
import { may } from '../../session.js';
import { button, link, note, outcome } from '../../ui.js';

/** The `source` of a record whose results are stored. */
export const STORED_SOURCE = 'upload with result storage';

/** The `source` of a record that checks a lead list again. */
export const RECHECK_SOURCE = 'recheck';

/** @param {string} id that of a scrub's receipt or record @param {AbortSignal} [signal] */
export const markInUse = (id, signal) =>
  call('PUT /api/v1/dnc/leads/lists/{id}', { path: { id }, signal, seconds: 300 });

/** @param {Page} page */
export function marking(page) {
  const marked = page.task((signal, /** @type {string} */ id) => markInUse(id, signal));

  /** @param {Api.LeadList} list */
  function result({ state, problem = '', newly_blocked: blocked }) {
    const next = link('Go to In use', '#/scrub/in-use');
    if (state !== 'current') return note('bad', `This list is in use, but its check failed: ${problem}. `, next);
    const since = blocked ? ` ${some(blocked, 'number')} became blocked since the scrub.` : '';
    return plain(
      `This list is in use. dnc checks it every day, and collects its newly blocked numbers.${since} Your dialer must have only its clean rows. `,
      next,
    );
  }

  return {
    clear: () => marked.clear(),
    /** @param {string} id */
    button: (id) => (may('dnc:write') && !marked.value ? button('Mark as in use', () => marked.once(id)) : ''),
    view: () => outcome(marked, result),
  };
}
