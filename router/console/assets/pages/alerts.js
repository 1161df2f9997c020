// Alerts: where problems and the daily summary are sent.

import { is } from '../advice.js';
import { call, Failure } from '../api.js';
import { changes } from '../changes.js';
import { isAdmin } from '../session.js';
import { button, cardWith, field, hint, note, primary, select, shown, table } from '../ui.js';
import { sentence } from '../words.js';

/** @type {Choice[]} */
const ENCRYPTION = [
  ['smtp', 'STARTTLS (port 587)'],
  ['smtps', 'TLS (port 465)'],
  ['smtp+plain', 'None (port 25, in a private network)'],
];

/** @param {Partial<Api.AlertSettings>} it */
function fields(it) {
  const [scheme, host] = (it.smtp_url ?? '').split('://');
  return [
    field('Send email to', 'to', { value: it.recipients?.join(', '), hint: 'separate addresses with commas' }),
    field('Send email from', 'sender', { type: 'email', value: it.sender }),
    field('Mail server', 'host', { value: host, hint: 'smtp.example.com' }),
    select('Encryption', 'scheme', ENCRYPTION, { value: scheme }),
    field('Mail username', 'smtp_user', { value: it.smtp_user }),
    field('Mail password', 'smtp_password', {
      type: 'password',
      hint: it.smtp_user && 'unchanged',
      autocomplete: 'new-password',
    }),
    field('Chat webhook URL', 'webhook_url', { type: 'url', hint: 'Slack, Teams or Discord', value: it.webhook_url }),
    field('Heartbeat URL', 'heartbeat_url', { type: 'url', value: it.heartbeat_url }),
  ];
}

/** @param {Fields} values */
async function save({ to, host, scheme, ...rest }) {
  if (to && !host) throw new Failure('Enter the mail server, or remove the recipients.');
  const email = { smtp_url: host && `${scheme}://${host}`, recipients: to.match(/[^\s,;]+/g) ?? [] };
  await call('PUT /api/v1/cluster/alerts', { json: { ...rest, ...email, console_url: location.origin }, seconds: 40 });
  return 'Saved. Send a test to make sure that alerts arrive.';
}

async function test() {
  const { problems } = await call('POST /api/v1/cluster/alerts/test', { seconds: 90 });
  if (problems.length) throw new Failure(problems.map(sentence).join(' '));
  return 'The test was sent. Check that it has arrived.';
}

/** @param {Api.AlertSettings} it */
function destinations(it) {
  const host = (/** @type {string} */ url) => (isAdmin() ? url && new URL(url).host : 'Only an admin can see this');
  const rows = [
    ['Email', it.smtp_url && it.recipients.join(', ')],
    ['Chat webhook', host(it.webhook_url)],
    ['Heartbeat', host(it.heartbeat_url)],
  ];
  return table('Destinations', rows, { Channel: ([name]) => name, Destination: ([, to]) => to || 'Off' });
}

/** @param {Page} page */
export default function alerts(page) {
  const settings = page.load((signal) => call('GET /api/v1/cluster/alerts', { signal }));
  const findings = page.poll(15, (signal) => call('GET /api/v1/dnc/findings', { signal }));
  const change = changes(page, () => settings.refresh());
  const edit = () =>
    change.ask(
      {
        title: 'Where alerts go',
        text: 'Leave empty what you do not use.',
        action: 'Save',
        fields: fields(settings.value ?? {}),
      },
      save,
    );
  return () => [
    findings.value?.findings.filter((it) => is(it, 'alerts_failing')).map((it) => note('bad', sentence(it.message))),
    cardWith(
      'Alerts',
      [
        button('Send a test', () => change.run(test)),
        isAdmin() && !settings.busy ? primary('Set up alerts', edit) : '',
      ],
      hint('You get a message when a problem appears, gets worse, stays or is resolved, and a summary every morning.'),
      change.view(),
      shown(settings, destinations),
      hint('A server that is down cannot send an alert. An outside monitor can, when the heartbeat stops arriving.'),
    ),
  ];
}
