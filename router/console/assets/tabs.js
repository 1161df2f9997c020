// The console's other tabs in this browser: a new tab joins their sign-in, and signing out applies to all.

import { session } from './session.js';

const channel = new BroadcastChannel('session');
const WAIT_MS = 200;

channel.addEventListener('message', ({ data }) => {
  if (data.type !== 'ask' || !session.info?.user) return;
  // A refresh token is not shared: the new tab gets its own from the provider, without a prompt.
  channel.postMessage({ type: 'offer', key: session.sso ? '' : session.key, tenant: session.tenant });
});

/** The sign-in of another tab, if any. Its key is empty for single sign-on. @returns {Promise<{ key: string, tenant: string } | undefined>} */
export function askOtherTabs() {
  return new Promise((resolve) => {
    const signal = AbortSignal.timeout(WAIT_MS);
    signal.onabort = () => resolve(undefined);
    channel.addEventListener('message', ({ data }) => data.type === 'offer' && resolve(data), { signal });
    channel.postMessage({ type: 'ask' });
  });
}

export const signOutOtherTabs = () => channel.postMessage({ type: 'sign-out' });

/** @param {() => void} leave */
export function onSignOutElsewhere(leave) {
  channel.addEventListener('message', ({ data }) => data.type === 'sign-out' && leave());
}
