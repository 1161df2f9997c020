// Signing in, with the company's identity provider, a password or an API key.

import { call, Failure } from '../api.js';
import { startSession } from '../password.js';
import { remember, session } from '../session.js';
import { startSignIn } from '../sso.js';
import { field, folded, form, hint, html, note, outcome, primary, submit } from '../ui.js';
import { sentence } from '../words.js';

/** @param {Page} page @param {string} why the last session ended @param {(info: Api.SessionInfo) => void} enter */
export default function signIn(page, why, enter) {
  const hasSso = session.info?.single_sign_on;
  const hasPasswords = session.info?.password_sign_in;
  const password = page.task((_, /** @type {Fields} */ it) => startSession(it.name, it.password).then(enter));
  const withPassword = () => [
    form(
      (fields) => password.once(fields),
      field('Email or username', 'name', { required: true, autocomplete: 'username' }),
      field('Password', 'password', { type: 'password', required: true, autocomplete: 'current-password' }),
      submit('Sign in'),
    ),
    outcome(password),
    hint('If you forgot your password, ask your administrator for a new link.'),
  ];
  const redirect = page.task(startSignIn);
  const attempt = page.task(async (signal, /** @type {string} */ key) => {
    if (!/^[!-~]+$/.test(key)) throw new Failure('That is not an API key. A key starts with dnck_.');
    const info = await call('GET /api/v1/session', { signal, key });
    if (info.rejection) throw new Failure(`${sentence(info.rejection)} Ask your administrator for a new key.`);
    remember({ key, sso: undefined });
    enter(info);
  });
  const input = html`<label class="wide">API key<input name="key" type="password" required ?autofocus=${!hasSso && !hasPasswords}
    placeholder="dnck_…" /></label>`;
  const withKey = () => [
    form(({ key }) => attempt.run(key), input, submit('Sign in')),
    outcome(attempt),
    hint('The key is kept until you sign out or close all tabs of the console.'),
  ];
  return () => html`<section>
    ${why && note('warn', why)}
    ${hasSso ? [primary('Sign in with your company account', () => redirect.run()), outcome(redirect)] : ''}
    ${hasPasswords ? withPassword() : ''}
    ${hasSso || hasPasswords ? folded('Use an API key instead', withKey()) : withKey()}
    ${hasSso || hasPasswords ? '' : hint('On a new server, open the setup link that it printed when it started.')}
    ${isSecureContext ? '' : note('warn', 'This connection is not encrypted, so your key or password could be intercepted.')}
  </section>`;
}
