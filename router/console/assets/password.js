// Sessions that start with a password.

import { call, Failure, request } from './api.js';
import { remember, session } from './session.js';
import { field, hint } from './ui.js';

export const isPasswordSession = (/** @type {string} */ key) => key.startsWith('dncs_');

/** @param {string} name @param {string} password */
export async function startSession(name, password, code = '') {
  // A router of an earlier release rejects the field.
  const json = { name, password, code: code || undefined };
  const { token: key } = await call('POST /api/v1/session/sign-in', { json, key: '', readOnly: true, seconds: 40 });
  const info = await call('GET /api/v1/session', { key });
  if (!info.user) throw new Failure('The server has not accepted your sign-in yet. Try again.');
  remember({ key, sso: undefined, tenant: '' });
  return info;
}

/** @param {string} token */
export const endSession = (token) =>
  request('POST /api/v1/session/sign-out', { json: { token }, key: '' }, async () => {});

/** Extends the session while its user is active. Pages that refresh themselves do not count. */
export function extendWhileActive() {
  let isActive = true;
  for (const type of ['pointerdown', 'keydown', 'drop']) addEventListener(type, () => (isActive = true), true);
  setInterval(() => {
    if (!isPasswordSession(session.key) || !(isActive || session.transfers)) return;
    isActive = false;
    const options = { json: { token: session.key }, key: '', readOnly: true };
    request('POST /api/v1/session/extend', options, async () => {}).catch(() => (isActive = true));
  }, 60_000);
}

export const passwordField = (label = 'Password', name = 'password') =>
  field(label, name, { type: 'password', required: true, autocomplete: 'current-password' });

export const newPasswordFields = () => [
  field('New password', 'password', { type: 'password', required: true, autocomplete: 'new-password' }),
  field('Repeat the password', 'repeated_password', { type: 'password', required: true, autocomplete: 'new-password' }),
  hint('Use at least 15 characters. A few unrelated words are easy to remember.'),
];

/** @param {Fields} fields those of `newPasswordFields` */
export function newPassword({ password, repeated_password: repeated }) {
  if (password !== repeated) throw new Failure('The two passwords are different.');
  return password;
}
