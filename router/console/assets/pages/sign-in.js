// Signing in, with the company's identity provider or with an API key.

import { call, Failure } from '../api.js';
import { remember, session } from '../session.js';
import { startSignIn } from '../sso.js';
import { folded, form, hint, html, note, outcome, primary, submit } from '../ui.js';
import { sentence } from '../words.js';

/** @param {Page} page @param {string} why the last session ended @param {(info: Api.SessionInfo) => void} enter */
export default function signIn(page, why, enter) {
  const hasSso = session.info?.single_sign_on;
  const redirect = page.task(startSignIn);
  const attempt = page.task(async (signal, /** @type {string} */ key) => {
    if (!/^[!-~]+$/.test(key)) throw new Failure('That is not an API key. A key starts with dnck_.');
    const info = await call('GET /api/v1/session', { signal, key });
    if (info.rejection) throw new Failure(`${sentence(info.rejection)} Ask your administrator for a new key.`);
    remember({ key, sso: undefined });
    enter(info);
  });
  const input = html`<label class="wide">API key<input name="key" type="password" required ?autofocus=${!hasSso}
    placeholder="dnck_…" /></label>`;
  const withKey = () => [
    form(({ key }) => attempt.run(key), input, submit('Sign in')),
    outcome(attempt),
    hint('The key is kept until you sign out or close all tabs of the console.'),
  ];
  return () => html`<section>
    ${why && note('warn', why)}
    ${hasSso ? [primary('Sign in with your company account', () => redirect.run()), outcome(redirect)] : ''}
    ${hasSso ? folded('Use an API key instead', withKey()) : withKey()}
    ${isSecureContext ? '' : note('warn', 'This connection is not encrypted, so your key could be intercepted.')}
  </section>`;
}
