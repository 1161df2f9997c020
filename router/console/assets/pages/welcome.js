// The page behind an invitation or a reset link: choosing a password.

import { request } from '../api.js';
import { newPassword, newPasswordFields, startSession } from '../password.js';
import { form, hint, html, outcome, submit } from '../ui.js';

/** @param {Page} page @param {string} token @param {(info: Api.SessionInfo) => void} enter */
export default function welcome(page, token, enter) {
  const name = token.split('_').slice(2).join('_');
  const saving = page.task(async (_, /** @type {Fields} */ fields) => {
    const json = { token, password: newPassword(fields) };
    await request('POST /api/v1/session/password', { json, key: '', seconds: 40 }, async () => {});
    enter(await startSession(name, json.password));
  });
  return () => html`<section>
    <p>You will sign in as <b>${name}</b>.</p>
    ${form((fields) => saving.once(fields), newPasswordFields(), submit('Save and sign in'))}
    ${outcome(saving)}
    ${hint(html`Already have a password? <a href="/">Sign in</a>.`)}
  </section>`;
}
