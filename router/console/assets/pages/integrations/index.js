// Integrations: choose a dialer, get a key and the text to paste, and see what it would be told.

import { call, request } from '../../api.js';
import { serverCertificate, trustSteps } from '../../certificate.js';
import { changes } from '../../changes.js';
import { may, session } from '../../session.js';
import {
  button,
  card,
  field,
  form,
  hint,
  html,
  manualLink,
  link,
  note,
  outcome,
  row,
  shown,
  snippet,
} from '../../ui.js';
import { PAGES } from './manual.js';
import { RECIPES } from './recipes.js';

const PLACEHOLDER = 'dnck_YOUR_KEY';
/** @template T @param {string} route @param {RequestOptions} options @returns {Promise<T>} */
const get = (route, options) => request(route, options, (answer) => answer.json());

/** @param {AbortSignal} signal */
async function load(signal) {
  const text = (/** @type {string} */ name) =>
    request(`GET /console/pages/integrations/manual/${name}.txt`, { signal }, (answer) => answer.text());
  const [status, ...pages] = await Promise.all([
    /** @type {Promise<IntegrationStatus>} */ (get('GET /integrations/status', { signal })),
    ...PAGES.map(text),
  ]);
  return { status, manual: Object.fromEntries(PAGES.map((name, index) => [name, pages[index]])) };
}

/** Where a dialer reaches this listener; nothing if it is off. @param {IntegrationStatus} status @param {'http' | 'resp' | 'sip'} name @param {string} key */
function targetOf(status, name, key) {
  const listener = status[name] ?? (name === 'sip' ? status.sip_tls : null);
  if (!listener)
    return name === 'http' && status.on_rest_port ? { http: location.origin, host: '', port: '', key } : undefined;
  const [, bound = '', port = ''] = listener.address.match(/^(.*):(\d+)$/) ?? [];
  const host = ['0.0.0.0', '[::]'].includes(bound) ? location.hostname : bound;
  return { http: `${listener.tls ? 'https' : 'http'}://${host}:${port}`, host, port, key, tls: listener.tls };
}

/** @param {Page} page @param {() => void} changed */
export function connector(page, changed) {
  let [recipe, key] = [RECIPES[0], PLACEHOLDER];
  const [listeners, certificate] = [page.load(load), serverCertificate(page)];
  const testing = page.task(
    (signal, /** @type {string} */ number) =>
      /** @type {Promise<IntegrationReplies>} */ (get('GET /integrations/test', { query: { number }, signal })),
  );
  const change = changes(page, changed);

  const createKey = () =>
    change.run(async () => {
      const json = { name: `dialer-${recipe.name.split(' ')[0].toLowerCase()}`, role: 'telephony' };
      key = (await call('POST /api/v1/dnc/keys', { json, seconds: 40 })).secret;
      return html`Created the key <b>${json.name}</b>, and put it into the text below. <b>Copy the text now:</b> the key will not be shown again.`;
    });

  /** @param {typeof recipe} chosen */
  function choose(chosen) {
    recipe = chosen;
    testing.clear();
  }

  const keyStep = () => [
    html`<h3>Give it a key</h3>`,
    hint(
      `The key lets it check numbers and add opt-outs${session.tenant && session.tenant !== 'default' ? ` for ${session.tenant}` : ''}, and nothing else.`,
    ),
    key === PLACEHOLDER && may('keys:admin') ? row(button('Create a key', createKey)) : '',
    may('keys:admin')
      ? ''
      : note('', `Ask an administrator for a key with the role Agent, and put it in place of ${PLACEHOLDER}.`),
    change.view(),
  ];

  /** @param {IntegrationReplies} it */
  const tested = (it) =>
    note(
      it.verdict === 'CLEAR' ? 'good' : '',
      html`<b>${it.verdict === 'CLEAR' ? 'The call would be placed.' : 'The call would be blocked.'}</b> ${recipe.name} gets <code>${it[recipe.reply]}</code>. `,
      it.verdict === 'CLEAR' ? '' : link('See why', '#/lookup', { handover: number }),
    );
  let number = '';

  /** @param {Awaited<ReturnType<typeof load>>} loaded */
  function steps({ status, manual }) {
    const target = targetOf(status, recipe.listener, key);
    if (!target)
      return note(
        '',
        html`This connection is turned off. Ask the person who runs dnc to ${manualLink('turn it on', 'integrations/README')}.`,
      );
    const isLocal = /^(127\.|localhost$|\[::1\])/.test(target.host || location.hostname);
    return [
      recipe.listener === 'sip' ? '' : keyStep(),
      html`<h3>Paste this into ${recipe.name === 'Other' ? 'your dialer' : recipe.name}</h3>`,
      recipe.warning && note('warn', recipe.warning),
      isLocal
        ? note('', "This address works only on this computer. For a dialer elsewhere, use the server's network name.")
        : '',
      target.tls && recipe.listener !== 'http' ? note('', 'This port requires TLS.') : '',
      recipe.parts(target, manual).map(([where, text, then]) => [snippet(where, text), hint(then)]),
      target.http.startsWith('https:') ? trustSteps(certificate.value) : '',
      html`<h3>Test it</h3>`,
      hint(
        'This shows the reply for a number, but does not test the connection from your dialer. For that, dial a blocked number of your own.',
      ),
      html`<div @input=${() => testing.clear()}>${form(
        (fields) => testing.run((number = fields.number)),
        field('Number to test', 'number', { type: 'tel', required: true, hint: '(201) 555-0100' }),
        html`<button>Test</button>`,
      )}</div>`,
      outcome(testing, tested),
    ];
  }

  const choice = (/** @type {typeof recipe} */ it) =>
    html`<button type="button" aria-pressed=${it === recipe} @click=${() => choose(it)}>${it.name}</button>`;
  return () => html`<div class="connector">
    <div class="switch" role="group" aria-label="Your dialer or switch">${RECIPES.map(choice)}</div>${shown(listeners, steps)}</div>`;
}

/** @param {Page} page */
export default function integrations(page) {
  const view = connector(page, () => {});
  return () => [
    card('What do you dial with?', view()),
    hint([
      'The manual also covers OpenSIPS, nginx and Envoy. Developers can use the ',
      html`<a href="/api/v1/docs" target="_blank">REST API</a>. `,
      link('To send opt-outs to your dialer, add a webhook.', '#/webhooks'),
    ]),
  ];
}
