// Single sign-on: OpenID Connect, authorization code flow with PKCE. The router relays the requests for tokens.

import { call, Failure, request } from './api.js';
import { remember, session } from './session.js';

const HOME = `${location.origin}/`;
/** A token is renewed this long before it expires, or at half of its lifetime if that is later. */
const MARGIN_S = 60;
/** @type {RequestOptions} */
const ANONYMOUS = { key: '', readOnly: true, seconds: 30 };

const base64url = (/** @type {Uint8Array} */ bytes) =>
  btoa(String.fromCharCode(...bytes))
    .replaceAll('+', '-')
    .replaceAll('/', '_')
    .replaceAll('=', '');

const random = () => base64url(crypto.getRandomValues(new Uint8Array(32)));

/** The claims of an ID token that the router has validated. @returns {{ nonce?: string, sub?: string }} */
const claims = (/** @type {string} */ token) =>
  JSON.parse(atob(token.split('.')[1].replaceAll('-', '+').replaceAll('_', '/')));

/** @param {string} page @param {Record<string, string>} parameters */
function navigate(page, parameters) {
  const url = new URL(page);
  for (const [name, value] of Object.entries(parameters)) if (value) url.searchParams.set(name, value);
  location.assign(url);
}

/** Leaves for the provider's sign-in page. */
export async function startSignIn() {
  if (!isSecureContext) throw new Failure('Single sign-on needs an encrypted connection. Open this page with https.');
  const provider = await call('GET /api/v1/session/provider', ANONYMOUS);
  const attempt = { verifier: random(), state: random(), nonce: random(), hash: location.hash };
  const digest = await crypto.subtle.digest('SHA-256', new TextEncoder().encode(attempt.verifier));
  sessionStorage.setItem('sign-in', JSON.stringify(attempt));
  navigate(provider.authorization_endpoint, {
    ...provider.parameters,
    response_type: 'code',
    response_mode: 'query',
    redirect_uri: HOME,
    state: attempt.state,
    nonce: attempt.nonce,
    code_challenge: base64url(new Uint8Array(digest)),
    code_challenge_method: 'S256',
  });
}

/** Completes a sign-in, if the provider has just sent the browser back. */
export async function finishSignIn() {
  const { code, state, error, error_description: why } = Object.fromEntries(new URLSearchParams(location.search));
  if (!code && !error) return;
  const attempt = JSON.parse(sessionStorage.getItem('sign-in') ?? '{}');
  sessionStorage.removeItem('sign-in');
  history.replaceState(null, '', `/${attempt.hash ?? ''}`);
  if (!state || state !== attempt.state) throw new Failure('That sign-in was not started in this tab. Sign in again.');
  if (error) throw new Failure(`Your company's sign-in page did not sign you in: ${why ?? error}.`);
  const json = { code, code_verifier: attempt.verifier, redirect_uri: HOME };
  const tokens = await call('POST /api/v1/session/token', { ...ANONYMOUS, json });
  if (tokens.id_token && claims(tokens.id_token).nonce !== attempt.nonce)
    throw new Failure('Those tokens belong to another sign-in. Sign in again.');
  keep(tokens);
}

/** @param {Api.SessionTokens} tokens @param {SsoState} [before] */
function keep({ token, expires_in: lifetime, refresh_token: refresh, id_token: id }, before) {
  const [refreshToken, idToken] = [refresh ?? before?.refreshToken ?? '', id ?? before?.idToken ?? ''];
  remember({ key: token, sso: { refreshToken, idToken, lifetime, expiresAt: Date.now() + lifetime * 1000 } });
}

/** One at a time, because a provider may accept a refresh token only once. @type {Promise<void> | undefined} */
let renewal;

session.renew = async (seconds) => {
  const { sso } = session;
  if (!sso?.refreshToken) return;
  const left = (sso.expiresAt - Date.now()) / 1000;
  // The router ends a request when its token expires, so a long one starts with a nearly new token.
  if (left > Math.min(Math.max(seconds, MARGIN_S), sso.lifetime * (seconds > MARGIN_S ? 0.9 : 0.5))) return;
  renewal ??= call('POST /api/v1/session/refresh', { ...ANONYMOUS, json: { refresh_token: sso.refreshToken } })
    .then((tokens) => {
      if (session.sso !== sso) return;
      const isOtherUser = tokens.id_token && sso.idToken && claims(tokens.id_token).sub !== claims(sso.idToken).sub;
      if (isOtherUser) remember({ sso: { ...sso, refreshToken: '' } });
      else keep(tokens, sso);
    })
    .finally(() => (renewal = undefined));
  await renewal.catch((/** @type {Failure} */ error) => {
    const isFinal = [400, 403, 404].includes(error.problem.status ?? 0);
    // The next request then finds the token expired, and leads to the sign-in page.
    if (isFinal && session.sso === sso) remember({ sso: { ...sso, refreshToken: '' } });
    else if (!isFinal && left <= 0) throw error;
  });
};

/** Revokes the refresh token, and leaves for the provider's sign-out page if it has one. @param {SsoState} sso */
export async function endSignIn({ refreshToken, idToken }) {
  const json = { refresh_token: refreshToken };
  // Some providers cannot revoke, and their sign-out page must be reached anyway.
  if (refreshToken)
    await request('POST /api/v1/session/revoke', { ...ANONYMOUS, json }, async () => {}).catch(() => {});
  const { end_session_endpoint: page, parameters } = await call('GET /api/v1/session/provider', ANONYMOUS);
  if (page) navigate(page, { id_token_hint: idToken, client_id: parameters.client_id, post_logout_redirect_uri: HOME });
}
