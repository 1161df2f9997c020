// Starts the console: finds out who is signed in, and opens the page of the address.

import { call, Failure } from './api.js';
import { readBrands, UNKNOWN_BRANDS } from './company.js';
import { navigation } from './navigation.js';
import { isHeld, Page } from './page.js';
import { endSession, extendWhileActive, isPasswordSession } from './password.js';
import { resolve } from './routes.js';
import { may, remember, session } from './session.js';
import { endSignIn, finishSignIn, startSignIn } from './sso.js';
import { askOtherTabs, onSignOutElsewhere, signOutOtherTabs } from './tabs.js';
import { button, hint, html, note, render, row } from './ui.js';

/** Why the sign-in page is shown; undefined while it is not. @type {string | undefined} */
let locked;
/** Whether that is a failure. */
let hasFailed = false;
let visit = new AbortController();
const frame = new Page(new AbortController().signal, () => drawHeader());
const tenants = frame.task(async (signal) => {
  if (!may('cluster-wide', 'dnc:read')) return session.info?.user?.tenants ?? [];
  const all = (await call('GET /api/v1/dnc/tenants', { signal, seconds: 5 })).tenants;
  session.hasTenants = all.length > 1;
  return all.map(({ name }) => name);
});
let redraw = () => {};
const needsSetup = async (/** @type {AbortSignal} */ signal) =>
  may('dnc:write') && (await import('./pages/start/progress.js')).needsSetup(signal);
/** Finds out which parts of the console the tenant needs. A part is shown if that cannot be read. */
const parts = frame.task(async (signal) => {
  const [setup, brands] = await Promise.all([
    needsSetup(signal).catch(() => true),
    readBrands(signal).catch(() => UNKNOWN_BRANDS),
  ]);
  if (signal.aborted) return;
  Object.assign(session, { needsSetup: setup }, brands);
  redraw();
});
const header = document.body.appendChild(document.createElement('header'));
let main = document.body.appendChild(document.createElement('main'));

function drawHeader() {
  const isOpen = locked === undefined && session.info;
  document.body.classList.toggle('locked', !isOpen);
  const actions = {
    changed: () => [parts.run(), show()],
    signIn: () => lock(''),
    signOut,
  };
  render(isOpen ? navigation(tenants.value ?? [], actions) : '', header);
}

/**
 * Replaces the page: nothing stays of another page, key or tenant.
 * @param {string} title @param {unknown} heading @param {() => Promise<(page: Page) => () => unknown>} load
 */
async function open(title, heading, load) {
  visit.abort();
  const { signal } = (visit = new AbortController());
  const root = document.createElement('main');
  // The old page stays until the new one's code is here, but not its results.
  main.querySelectorAll(':scope > :not(.heading)').forEach((it) => it.remove());
  const start = await load().catch(() => () => unreachable('This page could not be loaded.'));
  if (signal.aborted) return;
  main.replaceWith(root);
  main = root;
  document.title = `${title} · dnc`;

  let due = false;
  const draw = () => {
    due = false;
    if (signal.aborted) return;
    render(html`<div class="heading"><h1 tabindex="-1">${title}</h1>${heading}</div>${view()}`, root);
  };
  const view = start(
    new Page(signal, () => {
      if (!due) queueMicrotask(draw);
      due = true;
    }),
  );
  (redraw = draw)();
  drawHeader();
  scrollTo(0, 0);
  /** @type {HTMLElement} */ (main.querySelector('[autofocus]') ?? main.querySelector('h1')).focus();
}

const unreachable = (/** @type {string} */ what) => () =>
  note(
    'bad',
    `${what} Check your network connection. If it keeps failing, tell the person who runs dnc.`,
    row(button('Try again', () => location.reload())),
  );

/** @type {Record<string, [string, () => Promise<typeof import('./pages/setup.js') | typeof import('./pages/welcome.js') | typeof import('./pages/verify.js')>]>} */
const ONE_TIME_PAGES = {
  setup: ['Set up dnc', () => import('./pages/setup.js')],
  welcome: ['Choose your password', () => import('./pages/welcome.js')],
  verify: ['Confirm your email address', () => import('./pages/verify.js')],
};

/** @param {string} kind @param {string} token */
function showOneTimeLink(kind, token) {
  locked ??= '';
  const leave = (/** @type {Api.SessionInfo} */ info) => {
    history.replaceState(null, '', '/');
    enter(info);
  };
  const [title, load] = ONE_TIME_PAGES[kind];
  return open(title, '', async () => {
    const { default: start } = await load();
    return (page) => start(page, decodeURIComponent(token), leave);
  });
}

function show() {
  const [, kind, token] = location.hash.match(/^#\/(setup|welcome|verify)\/(.+)/) ?? [];
  if (token) return showOneTimeLink(kind, token);
  if (locked !== undefined) {
    const why = locked;
    return open('Sign in to dnc', '', async () => {
      const { default: signIn } = await import('./pages/sign-in.js');
      return (page) => signIn(page, why && note(hasFailed ? 'bad' : '', why), enter);
    });
  }
  if (location.hash === '#/account' && isPasswordSession(session.key)) {
    const leave = (/** @type {string} */ why) => {
      history.replaceState(null, '', '/');
      lock(why);
    };
    return open('Your account', '', async () => {
      const { default: account } = await import('./pages/account.js');
      return (page) => account(page, leave);
    });
  }
  const { entry, view } = resolve(location.hash);
  if (view.path !== (location.hash || '#/')) history.replaceState(null, '', view.path);
  const tab = (/** @type {View} */ it) =>
    html`<a href=${it.path} aria-current=${it.path === view.path ? 'page' : 'false'}>${it.tab}</a>`;
  const heading = [
    hint(view.about || entry.about),
    entry.views.length > 1 ? html`<nav class="tabs" aria-label=${entry.title}>${entry.views.map(tab)}</nav>` : '',
  ];
  return open(entry.title, heading, async () => (await view.load()).default);
}

/** Opens the console for a valid key, or for a router that needs none. @param {Api.SessionInfo} info */
async function enter(info) {
  [session.info, locked] = [info, undefined];
  await tenants.run();
  if (locked !== undefined) return;
  const names = tenants.value ?? [];
  // A cluster can require every request to name its tenant.
  if (names.length && !names.includes(session.tenant))
    remember({ tenant: names.includes('default') ? 'default' : names[0] });
  parts.run();
  show();
}

/** A user who has to sign in again continues with the same tenant. @param {string} why */
function lock(why, isFailure = false) {
  remember({ key: '', sso: undefined, name: '', tenant: why && session.tenant });
  session.handover = '';
  parts.clear();
  if (session.info) session.info.user = undefined;
  [locked, hasFailed] = [why, isFailure];
  drawHeader();
  show();
}

async function signOut() {
  const { sso, key } = session;
  signOutOtherTabs();
  history.replaceState(null, '', '/');
  lock('');
  if (isPasswordSession(key))
    await endSession(key).catch(() => lock('You are signed out here, but the server did not confirm it.', true));
  if (!sso) return;
  await endSignIn(sso).catch(() => lock("You are signed out of dnc, but not of your company's sign-in page.", true));
}

async function start() {
  const failure = await finishSignIn().catch((/** @type {Failure} */ error) => error.message);
  let info = await call('GET /api/v1/session');
  const offer = !info.user && !failure && !session.key && info.authentication_required && (await askOtherTabs());
  if (offer) {
    remember({ key: offer.key, tenant: offer.tenant });
    if (offer.key) info = await call('GET /api/v1/session');
    else await startSignIn().catch(() => {});
  }
  session.info = info;
  if (!info.user && (failure || info.authentication_required))
    return lock(failure || (session.key && ended()), Boolean(failure));
  if (!info.user) remember({ key: '', sso: undefined });
  return enter(info);
}

const ended = () =>
  session.sso || isPasswordSession(session.key)
    ? 'Your session has ended. Sign in again.'
    : 'Your API key is no longer valid. Sign in again.';

session.refused = (wasWrite) => {
  if (locked === undefined)
    lock(`${session.key && ended()}${wasWrite ? ' Your last change was not saved.' : ''}`, wasWrite);
};
extendWhileActive();
onSignOutElsewhere(() => session.key && lock(''));
addEventListener('tenants-changed', () => tenants.refresh());
addEventListener('company-changed', () => parts.refresh());
addEventListener('hashchange', ({ oldURL }) => {
  if (isHeld()) history.replaceState(null, '', oldURL);
  else if (session.info) show();
  if (session.needsSetup && locked === undefined) parts.refresh();
});
// A file that is dropped next to its drop zone would replace the console.
for (const type of ['dragover', 'drop']) {
  addEventListener(type, (event) => {
    if (/** @type {DragEvent} */ (event).dataTransfer?.types.includes('Files')) event.preventDefault();
  });
}
start().catch((error) => {
  if (!(error instanceof Failure)) throw error;
  open('dnc is not available', '', async () => () => unreachable(error.message));
});
