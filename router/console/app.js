// The frame around the pages: navigation, signing in, the tenant.

import { call } from './api.js';
import { isHeld, Page } from './page.js';
import access from './pages/access/index.js';
import check from './pages/check/index.js';
import cluster from './pages/cluster/index.js';
import lists from './pages/lists/index.js';
import live from './pages/live/index.js';
import optOuts from './pages/opt-outs/index.js';
import proof from './pages/proof/index.js';
import scrub from './pages/scrub/index.js';
import signIn from './pages/sign-in.js';
import { remember, session } from './session.js';
import { button, html, options, render } from './ui.js';

/** @type {[address: string, title: string, open: (page: Page) => () => unknown][]} */
const PAGES = [
  ['#/', 'May I call?', check],
  ['#/scrub', 'Scrub', scrub],
  ['#/lists', 'Lists', lists],
  ['#/opt-outs', 'Opt-outs', optOuts],
  ['#/cluster', 'Cluster', cluster],
  ['#/live', 'Live', live],
  ['#/proof', 'Proof', proof],
  ['#/keys', 'Keys and tenants', access],
];

let locked = false;
let visit = new AbortController();
const frame = new Page(new AbortController().signal, () => drawHeader());
/** Asking for the tenants also finds out whether the router wants a key. */
const tenants = frame.task((signal) => call('GET /api/v1/dnc/tenants', { signal, seconds: 5 }));
const header = document.body.appendChild(document.createElement('header'));
let main = document.body.appendChild(document.createElement('main'));

const current = () => PAGES.find(([address]) => address === location.hash) ?? PAGES[0];

/** Opens the page of the address anew: nothing stays of another page, key or tenant. @param {string} why */
function show(why = '') {
  visit.abort();
  visit = new AbortController();
  const root = document.createElement('main');
  main.replaceWith(root);
  main = root;
  const title = locked ? 'Sign in' : current()[1];
  document.title = `${title} · dnc`;

  let due = false;
  const draw = () => {
    due = false;
    render(html`<h1 tabindex="-1">${title}</h1>${view()}`, root);
  };
  const page = new Page(visit.signal, () => {
    if (!due) queueMicrotask(draw);
    due = true;
  });
  const view = locked ? signIn(page, why, enter) : current()[2](page);
  draw();
  drawHeader();
}

function focus() {
  /** @type {HTMLElement} */ (main.querySelector('[autofocus]') ?? main.firstElementChild).focus();
}

async function enter() {
  locked = false;
  await tenants.run();
  if (locked) return;
  // A cluster can require every request to name its tenant.
  if (!session.tenant && tenants.value) remember(session.key, 'default');
  show();
  focus();
}

/** Who has to sign in again goes on for the same tenant. @param {string} why */
function leave(why = '') {
  remember('', why && session.tenant);
  locked = true;
  show(why);
  focus();
}

function chooser() {
  const choose = (/** @type {Event} */ event) => {
    remember(session.key, /** @type {HTMLInputElement} */ (event.target).value.trim());
    show();
  };
  const names = tenants.value?.tenants.map(({ name }) => name);
  const chosen = session.tenant || 'default';
  // A key that may not list tenants can still be one that may name them. No answer stands beside half a name.
  return html`<label>Tenant${
    names
      ? html`<select @change=${choose}>${options([...new Set([...names, chosen])], chosen)}</select>`
      : html`<input .value=${session.tenant} placeholder="your key's tenant" @change=${choose}
          @input=${() => (main.hidden = true)} @blur=${() => (main.hidden = false)} />`
  }</label>`;
}

function drawHeader() {
  const link = (/** @type {typeof PAGES[0]} */ [address, title]) =>
    html`<a href=${address} aria-current=${address === current()[0] ? 'page' : 'false'}>${title}</a>`;
  const inside = html`<nav aria-label="Pages">${PAGES.map(link)}</nav>
    <div class="row">${chooser()}${session.key ? button('Sign out', () => leave()) : ''}</div>`;
  render(html`<b class="brand"><img src="/console/icon.svg" alt="" />dnc</b>${locked ? '' : inside}`, header);
}

session.refused = () => {
  if (!locked) leave(session.key && 'Your API key is no longer valid. Sign in again.');
};
addEventListener('tenants-changed', () => tenants.refresh());
addEventListener('hashchange', ({ oldURL }) => {
  if (isHeld()) return history.replaceState(null, '', oldURL);
  show();
  focus();
});
// A file that is dropped beside its place would replace the console.
for (const type of ['dragover', 'drop']) {
  addEventListener(type, (event) => {
    if (/** @type {DragEvent} */ (event).dataTransfer?.types.includes('Files')) event.preventDefault();
  });
}
enter();
