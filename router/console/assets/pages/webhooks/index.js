// Webhooks: opt-outs to other systems, and text replies from SMS providers.

import { call, Failure, request } from '../../api.js';
import { serverCertificate } from '../../certificate.js';
import { changes } from '../../changes.js';
import { count, time } from '../../format.js';
import { may } from '../../session.js';
import { badge, button, cardWith, empty, hint, html, row, shown, table } from '../../ui.js';
import { sentence } from '../../words.js';
import deliveries from './deliveries.js';
import { addCrm, addInbound, addOutbound, addVicidial } from './forms.js';

/** @type {Record<string, [Tone, string]>} */
const STATES = {
  active: ['good', 'Active'],
  failing: ['bad', 'Failing'],
  paused: ['warn', 'Paused'],
  unknown: ['', 'Unknown'],
  waiting: ['warn', 'Waiting'],
};

/** @param {Api.Webhook} it */
const stateBadge = (it) => {
  const isUnread = it.path && it.waiting === undefined;
  return badge(...STATES[isUnread ? 'unknown' : it.waiting ? 'waiting' : it.state]);
};

/** @param {Api.Webhook} it */
const stateOf = (it) => [
  stateBadge(it),
  hint(it.problem && sentence(it.problem)),
  hint(it.parked && `${count(it.parked)} rejected`),
  hint(it.missed_events_at && 'It has missed opt-outs. Send them all again under Log.'),
];

/** @param {Page} page */
export default function webhooks(page) {
  const all = page.poll(5, (signal) => call('GET /api/v1/dnc/webhooks', { signal }));
  const change = changes(page, () => all.refresh());
  const log = deliveries(page, change);
  const certificate = serverCertificate(page);
  const mayWrite = may('dnc:write');

  /** @param {string} name */
  const test = (name) =>
    change.run(async () => {
      const it = await call('POST /api/v1/dnc/webhooks/{name}/test', { path: { name }, json: {}, seconds: 40 });
      if (it.problem) throw new Failure(`The test failed: ${it.problem}. Check the URL, and the other system's log.`);
      return `${name} accepted the test in ${it.duration_ms} ms.`;
    });
  /** @param {string} name @param {boolean} paused */
  const setPaused = (name, paused) =>
    change.run(() =>
      call('PATCH /api/v1/dnc/webhooks/{name}', { path: { name }, json: { paused }, seconds: 40 }).then(
        () => `${name} is ${paused ? 'paused. It receives no opt-outs until you resume it' : 'active'}.`,
      ),
    );
  /** @param {Api.Webhook} it */
  function remove({ name, kind }) {
    const text =
      kind === 'outbound'
        ? 'The other system will no longer receive opt-outs.'
        : `${kind === 'generic' ? 'Its requests' : 'STOP messages'} will no longer become opt-outs.`;
    change.ask({ title: `Delete ${name}?`, text, action: 'Delete', danger: true }, () => {
      log.open('');
      return request(
        'DELETE /api/v1/dnc/webhooks/{name}',
        { path: { name }, seconds: 40 },
        async () => `Deleted ${name}.`,
      );
    });
  }

  /** @param {Api.Webhook} it */
  function actions(it) {
    const [{ name }, isPaused] = [it, it.state === 'paused'];
    const changing = [
      button('Test', () => test(name), name),
      button(isPaused ? 'Resume' : 'Pause', () => setPaused(name, !isPaused), name),
      button('Delete', () => remove(it), name),
    ];
    return row(
      button('Log', () => log.open(name), `of ${name}`),
      mayWrite ? changing : '',
    );
  }

  const outbound = (/** @type {Api.Webhooks} */ { webhooks }) =>
    table(
      'Outbound webhooks',
      webhooks.filter((it) => it.kind === 'outbound'),
      {
        Name: (it) => [html`<b>${it.name}</b>`, hint(it.url)],
        Status: stateOf,
        Delivered: (it) => count(it.delivered),
        Actions: actions,
      },
      empty(
        'No system receives your opt-outs',
        'Add a webhook, so that your dialer or CRM learns of each one within seconds.',
      ),
    );

  const inbound = (/** @type {Api.Webhooks} */ { webhooks }) =>
    table(
      'Inbound webhooks',
      webhooks.filter((it) => it.kind !== 'outbound'),
      {
        Name: (it) => [html`<b>${it.name}</b>`, hint(it.url || it.path)],
        Provider: (it) => sentence(it.kind).slice(0, -1),
        Status: (it) => stateBadge(it),
        'Last message': (it) => [
          it.last_message_at ? time(it.last_message_at) : 'None yet',
          it.last_refusal_at && hint(['Last rejected ', time(it.last_refusal_at), `: ${it.last_refusal}`]),
        ],
        Actions: (it) => (mayWrite ? button('Delete', () => remove(it), it.name) : ''),
      },
      empty(
        'No SMS provider or CRM is connected',
        'Connect Twilio, Telnyx or Bandwidth, so that STOP messages become opt-outs.',
      ),
    );

  const adders = [
    button('Add VICIdial', () => addVicidial(change)),
    button('Add a webhook', () => addOutbound(change)),
  ];
  return () => [
    change.view(),
    cardWith('To your systems', mayWrite ? adders : '', shown(all, outbound)),
    log.view(),
    all.value &&
      cardWith(
        'From your SMS provider or CRM',
        mayWrite
          ? [
              button('Connect a provider', () => addInbound(change, certificate.value)),
              button('Connect a CRM', () => addCrm(change, certificate.value)),
            ]
          : '',
        inbound(all.value),
      ),
  ];
}
