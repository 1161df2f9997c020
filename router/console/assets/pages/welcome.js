// The page behind an invitation or a reset link: choosing a password.

import { request } from '../api.js';
import { newPassword, newPasswordFields } from '../password.js';
import { signInWithCode, withCode } from '../second-factor.js';
import { form, hint, html, outcome, submit } from '../ui.js';

/** @param {Page} page @param {string} token @param {(info: Api.SessionInfo) => void} enter */
export default function welcome(page, token, enter) {
  const name = token.split('_').slice(2).join('_');
  const saving = page.task(async (_, /** @type {Fields} */ fields) => {
    const password = newPassword(fields);
    const save = (/** @type {string} */ code) =>
      request(
        'POST /api/v1/session/password',
        { json: { token, password, code: code || undefined }, key: '', seconds: 40 },
        async () => ({ code }),
      );
    const saved = await withCode(save);
    const info = saved && !saved.code && (await signInWithCode(name, password));
    if (info) return enter(info);
    return saved && html`Your password is saved. <a href="/">Sign in</a>.`;
  });
  return () => html`<section>
    <p>You will sign in as <b>${name}</b>.</p>
    ${form((fields) => saving.run(fields), newPasswordFields(), submit('Save and sign in'))}
    ${outcome(saving)}
    ${hint(html`Already have a password? <a href="/">Sign in</a>.`)}
  </section>`;
}
