import { call, Failure } from '../api.js';
import { remember, session } from '../session.js';
import { card, form, hint, html, note, outcome, submit } from '../ui.js';

/** @param {Page} page @param {string} why the last key has ended @param {() => void} enter */
export default function signIn(page, why, enter) {
  const attempt = page.task(async (signal, /** @type {string} */ key) => {
    if (!/^[!-~]+$/.test(key)) throw new Failure('That is not a valid API key.');
    await call('GET /api/v1/dnc/tenants', { signal, key }).catch((error) => {
      // A key that may not list tenants is a key all the same.
      if (error.problem.status !== 403) throw error;
    });
    remember(key, session.tenant);
    enter();
  });
  const input = html`<label>API key<input name="key" type="password" required autofocus placeholder="dnck_…" /></label>`;
  return () =>
    card(
      'An API key is required',
      why && note('warn', why),
      form(({ key }) => attempt.run(key), input, submit('Sign in')),
      outcome(attempt),
      hint('The key is kept in this tab until you sign out or close it.'),
      isSecureContext ? '' : note('warn', 'This connection is not encrypted, so your key could be intercepted.'),
    );
}
