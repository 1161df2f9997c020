// The page behind the link that confirms an email address.

import { request } from '../api.js';
import { html, outcome, primary } from '../ui.js';

/** A mail filter may open the link, so it takes a click. @param {Page} page @param {string} token */
export default function verify(page, token) {
  const done = async () => html`The address is confirmed. <a href="/">Open dnc</a>.`;
  const saving = page.task(() =>
    request('POST /api/v1/session/email-verification', { json: { token }, key: '', seconds: 40 }, done),
  );
  return () => html`<section>
    <p>Password resets for <b>${token.split('_').slice(2).join('_')}</b> will be sent to this address.</p>
    ${saving.value ? '' : primary('Confirm the address', () => saving.once())}
    ${outcome(saving)}
  </section>`;
}
