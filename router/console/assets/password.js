// Sessions that start with a password.

import { call, Failure, request } from './api.js';
import { remember } from './session.js';
import { field, hint } from './ui.js';

export const isPasswordSession = (/** @type {string} */ key) => key.startsWith('dncs_');

/** @param {string} name @param {string} password */
export async function startSession(name, password) {
  const json = { name, password };
  const { token: key } = await call('POST /api/v1/session/sign-in', { json, key: '', readOnly: true, seconds: 40 });
  const info = await call('GET /api/v1/session', { key });
  if (!info.user) throw new Failure('The server has not accepted your sign-in yet. Try again.');
  remember({ key, sso: undefined, tenant: '' });
  return info;
}

/** @param {string} token */
export const endSession = (token) =>
  request('POST /api/v1/session/sign-out', { json: { token }, key: '' }, async () => {});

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
