// Certificate: the CA of `dnc server` for dialers, and a public certificate for SMS providers.

import { call } from '../api.js';
import { serverCertificate, trustSteps } from '../certificate.js';
import { changes } from '../changes.js';
import { time } from '../format.js';
import { isAdmin } from '../session.js';
import { button, card, cardWith, field, folded, hint, html, note, primary, shown } from '../ui.js';
import { sentence } from '../words.js';

/** @param {string} name */
const question = (name) => ({
  title: 'Get a public certificate',
  text: "The name's DNS record must lead to this server, and port 443 must be open to the internet.",
  action: 'Get certificate',
  fields: [
    field('Host name', 'name', { required: true, value: name, hint: 'sms.example.com' }),
    field("I accept the certificate authority's terms (letsencrypt.org/repository)", 'accept_terms', {
      type: 'checkbox',
      required: true,
    }),
    folded(
      'More options',
      field('Switch this name although dialers use it; those that trust only ca.crt will fail', 'switch_existing', {
        type: 'checkbox',
      }),
      field('ACME directory', 'directory_url', { type: 'url', hint: "empty for Let's Encrypt" }),
    ),
  ],
});

/** @param {Page} page */
export default function certificate(page) {
  const current = serverCertificate(page);
  const server = page.load((signal) => call('GET /api/v1/cluster/server', { signal }));
  const change = changes(page, () => current.refresh());
  const set = (/** @type {object} */ json) => call('PUT /api/v1/cluster/server/public-name', { json, seconds: 120 });
  const order = (/** @type {string} */ name) =>
    change.ask(question(name), async (fields) => {
      await set({ ...fields, accept_terms: true, switch_existing: Boolean(fields.switch_existing) });
      return 'The certificate is in use, and the server renews it. Download the recovery file again.';
    });
  const stop = (/** @type {string} */ name) =>
    change.ask(
      {
        title: `Stop using ${name}?`,
        text: 'Providers that use this name can no longer deliver STOP messages.',
        action: 'Stop',
        danger: true,
      },
      () => set({ name: '' }).then(() => 'The public certificate is no longer in use.'),
    );

  /** @param {Api.ServerCertificate} it */
  const view = ({ public_name: name, expires_at: expiry, problem, ...it }) => [
    cardWith(
      'Public certificate',
      isAdmin()
        ? [name && button('Stop using it', () => stop(name)), primary('Get a certificate', () => order(name))]
        : '',
      name
        ? html`<p><b>${name}</b> has ${expiry ? ['a certificate that is valid until ', time(expiry)] : 'no certificate yet'}.</p>`
        : hint(
            "Twilio and other providers deliver STOP messages only to a name with a public certificate. The server can get one from Let's Encrypt for free.",
          ),
      problem && note('bad', sentence(`the last renewal failed, and is retried: ${problem}`)),
      change.view(),
    ),
    it.ca && card("The server's own certificate", trustSteps({ ...it, public_name: '', problem, expires_at: null })),
  ];
  return () =>
    shown(server, ({ location }) =>
      location
        ? shown(current, view)
        : card('Certificate', hint("A cluster's certificates are in its routers' settings.")),
    );
}
