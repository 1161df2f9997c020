// Signing in, with the company's identity provider, a password or an API key.

import { call, Failure, request } from '../api.js';
import { passwordField } from '../password.js';
import { signInWithCode } from '../second-factor.js';
import { remember, session } from '../session.js';
import { startSignIn } from '../sso.js';
import { field, folded, form, hint, html, note, outcome, primary, submit } from '../ui.js';
import { sentence } from '../words.js';

/** @param {Page} page @param {unknown} why the last session ended @param {(info: Api.SessionInfo) => void} enter */
export default function signIn(page, why, enter) {
  const hasSso = session.info?.single_sign_on;
  const hasPasswords = session.info?.password_sign_in;
  const password = page.task(async (_, /** @type {Fields} */ it) => {
    const info = await signInWithCode(it.name, it.password);
    if (info) enter(info);
  });
  const sent = async () =>
    'If that account has a confirmed email address, a link is on its way. Otherwise, ask your administrator.';
  const reset = page.task((_, /** @type {Fields} */ json) =>
    request('POST /api/v1/session/password-reset', { json, key: '' }, sent),
  );
  const withPassword = () => [
    form(
      (fields) => password.run(fields),
      field('Email or username', 'name', { required: true, autocomplete: 'username' }),
      passwordField(),
      submit('Sign in'),
    ),
    outcome(password),
    folded(
      'Forgot your password?',
      form(
        (fields) => reset.once(fields),
        field('Your account', 'name', { required: true, autocomplete: 'username' }),
        submit('Email me a link'),
      ),
      outcome(reset),
    ),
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
    ${why}
    ${hasSso ? [primary('Sign in with your company account', () => redirect.run()), outcome(redirect)] : ''}
    ${hasPasswords ? withPassword() : ''}
    ${hasSso || hasPasswords ? folded('Use an API key instead', withKey()) : withKey()}
    ${hasSso || hasPasswords ? '' : hint('On a new server, open the setup link that it printed when it started.')}
    ${isSecureContext ? '' : note('warn', 'This connection is not encrypted, so your key or password could be intercepted.')}
  </section>`;
}
