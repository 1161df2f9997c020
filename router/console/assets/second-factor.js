// Setting up an authenticator app, and asking for its codes.

import { diagnosticOf, is } from './advice.js';
import { call, Failure } from './api.js';
import { ask } from './changes.js';
import { holding } from './page.js';
import { passwordField, startSession } from './password.js';
import { field, hint, html, snippet } from './ui.js';

const OPTIONS = { key: '', readOnly: true, seconds: 40 };

/** @param {unknown} error @param {Reason} code */
const has = (error, code) => error instanceof Failure && is(diagnosticOf(error.problem), code);

export const codeField = (label = 'Code from the app, or a recovery code', name = 'code') =>
  field(label, name, { required: true, autocomplete: 'one-time-code' });

/** Runs `work` without a code, and again with one if the user has a second factor. @template T @param {(code: string) => Promise<T>} work */
export async function withCode(work, text = 'Open your authenticator app.') {
  try {
    return await holding(() => work(''));
  } catch (error) {
    if (!has(error, 'code_required')) throw error;
  }
  return ask({ title: 'Enter your code', text, action: 'Continue', fields: codeField() }, ({ code }) => work(code));
}

/** Returns nothing if the user cancels. @param {string} name @param {string} password */
export async function signInWithCode(name, password) {
  const start = (/** @type {string} */ code) => startSession(name, password, code);
  try {
    return await withCode(start);
  } catch (error) {
    if (!has(error, 'second_factor_required')) throw error;
  }
  return (await enroll(name, { password }))
    ? withCode(start, "Each code works once, so use the app's next one.")
    : undefined;
}

/** @param {string[]} rows */
function qrCode(rows) {
  const squares = rows.flatMap((line, y) => [...line].map((it, x) => (it === '1' ? `M${x + 4} ${y + 4}h1v1h-1z` : '')));
  return html`<svg class="qr-code" viewBox="0 0 ${rows.length + 8} ${rows.length + 8}" shape-rendering="crispEdges" role="img" aria-label="QR code">
    <rect width="100%" height="100%" fill="white" stroke="none" /><path d=${squares.join('')} fill="black" stroke="none" /></svg>`;
}

/**
 * Whether the user set up an app, which ends all of the user's sessions.
 * @param {string} name @param {{ password?: string, replaces?: boolean }} known
 */
export async function enroll(name, { password, replaces }) {
  const { secret, qr_code: rows } = await call('POST /api/v1/session/second-factor-secret', {
    json: { name },
    ...OPTIONS,
  });
  const question = {
    title: 'Set up a second factor',
    text: `${password ? 'Your administrator requires one. ' : ''}Scan this with an authenticator app on your phone.`,
    action: 'Turn on',
    fields: [
      qrCode(rows),
      hint(html`Or type this key: <code>${secret.replace(/(.{4})(?=.)/g, '$1 ')}</code>`),
      password ? '' : passwordField(),
      replaces ? codeField('Code from the old app, or a recovery code') : '',
      codeField('Code that the app shows', 'new_code'),
    ],
  };
  const saved = await ask(question, (fields) =>
    call('POST /api/v1/session/second-factor', { json: { name, password, secret, ...fields }, ...OPTIONS }),
  );
  if (!saved) return false;
  const text = 'If you lose your phone, each of these replaces its code once. They will not be shown again.';
  const fields = snippet('Recovery codes', saved.recovery_codes.join('\n'));
  await ask({ title: 'Save your recovery codes', text, action: 'I saved them', fields }, async () => true);
  return true;
}
