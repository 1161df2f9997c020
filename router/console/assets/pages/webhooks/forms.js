// The dialogs that add a webhook.

import { call } from '../../api.js';
import { publicOrigin, trustSteps } from '../../certificate.js';
import { session } from '../../session.js';
import { field, html, link, note, select, snippet } from '../../ui.js';

const nameOf = (/** @type {string} */ text) => text.toLowerCase().replace(/\s+/g, '-');
const create = (/** @type {object} */ json) => call('POST /api/v1/dnc/webhooks', { json, seconds: 40 });
/** @param {Api.ServerCertificate | undefined} certificate */
const originField = (certificate) =>
  field("This server's address on the internet", 'origin', {
    type: 'url',
    required: true,
    value: publicOrigin(certificate),
  });
/** @param {string} origin @param {string} name */
const inboundUrl = (origin, name) =>
  `${origin.replace(/\/$/, '')}/api/v1/dnc/inbound/${session.tenant || 'default'}/${nameOf(name)}`;

/** @param {Changes} change */
export const addOutbound = (change) =>
  change.ask(
    {
      title: 'Send events to another system',
      text: 'Each event is a signed JSON POST, retried until the other system accepts it.',
      action: 'Add webhook',
      fields: [
        field('Name', 'name', { required: true, hint: 'crm' }),
        select('Events', 'types', [
          ['dnc.number.suppressed dnc.number.released', 'Opt-outs'],
          ['dnc.leads.blocked', 'Newly blocked leads'],
          ['', 'Everything except checks'],
        ]),
        field('URL', 'url', { type: 'url', required: true, hint: 'https://crm.example/dnc' }),
      ],
    },
    async ({ name, url, types }) => {
      const { secret = '' } = await create({
        name: nameOf(name),
        url,
        filter: types ? { event_types: types.split(' ') } : undefined,
      });
      return [html`<b>Copy the secret now. It will not be shown again.</b>`, snippet('Signing secret', secret)];
    },
  );

/** @param {Changes} change */
export const addVicidial = (change) =>
  change.ask(
    {
      title: 'Send opt-outs to VICIdial',
      text: "They go to VICIdial's own DNC list. The user needs level 8, API access and “Modify Lists”.",
      action: 'Add webhook',
      fields: [
        field('Name', 'name', { required: true, value: 'vicidial' }),
        field('Non-Agent API URL', 'url', {
          type: 'url',
          required: true,
          hint: 'https://vici.example/vicidial/non_agent_api.php',
        }),
        field('API user', 'user', { required: true }),
        field('Password', 'password', { type: 'password', required: true }),
      ],
    },
    async ({ name, url, user, password }) => {
      await create({ name: nameOf(name), url, secret: `${user}:${password}`, vicidial: {} });
      return 'Added the webhook. Select Test, and then “Send all opt-outs” under Log.';
    },
  );

/** @param {Changes} change @param {Api.ServerCertificate | undefined} certificate */
export const addInbound = (change, certificate) =>
  change.ask(
    {
      title: 'Connect an SMS provider',
      text: "The secret is Twilio's auth token, Telnyx's public key, or user:password of Bandwidth's callback.",
      action: 'Connect',
      fields: [
        certificate?.ca && !certificate.public_name
          ? note(
              'warn',
              "Providers reject the server's own certificate, so no message would arrive. ",
              link('Get a public one first.', '#/certificate'),
            )
          : '',
        select('Provider', 'provider', [
          ['twilio', 'Twilio'],
          ['telnyx', 'Telnyx'],
          ['bandwidth', 'Bandwidth'],
        ]),
        field('Name', 'name', { required: true, value: 'sms' }),
        field('Secret', 'secret', { type: 'password', required: true }),
        originField(certificate),
      ],
    },
    async ({ provider, name, secret, origin }) => {
      const url = inboundUrl(origin, name);
      const isTwilio = provider === 'twilio';
      await create({ name: nameOf(name), provider, secret, url: isTwilio ? url : undefined });
      // Twilio retries only with these parameters.
      return [
        html`<b>Set this as the provider's URL for incoming messages.</b>`,
        snippet('Webhook URL', isTwilio ? `${url}#rc=5&rp=all` : url),
      ];
    },
  );

/** @param {Changes} change @param {Api.ServerCertificate | undefined} certificate */
export const addCrm = (change, certificate) =>
  change.ask(
    {
      title: 'Connect a CRM',
      text: 'Every number that it sends becomes a permanent opt-out, so send only the contacts who asked not to be called. Put ? after a field that it may leave out.',
      action: 'Connect',
      fields: [
        field('Name', 'name', { required: true, value: 'crm-opt-outs' }),
        field('Fields with phone numbers, separated by commas', 'paths', { required: true, value: 'phone' }),
        originField(certificate),
      ],
    },
    async ({ name, paths, origin }) => {
      const bytes = crypto.getRandomValues(new Uint8Array(24));
      const secret = Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('');
      await create({ name: nameOf(name), provider: 'generic', secret, generic: { number_paths: paths.split(',') } });
      return [
        html`<b>Have the CRM post to this URL, with this header. The header will not be shown again.</b>`,
        snippet('Webhook URL', inboundUrl(origin, name)),
        snippet('Header', `x-dnc-secret: ${secret}`),
        certificate?.public_name ? '' : trustSteps(certificate),
      ];
    },
  );
