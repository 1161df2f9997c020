// The sidebar: the pages that the user may open, the tenant, and who is signed in.

import { icon } from './icons.js';
import { isPasswordSession } from './password.js';
import { allowedGroups, resolve } from './routes.js';
import { may, remember, session } from './session.js';
import { button, html, manualLink, options } from './ui.js';
import { ROLES } from './words.js';

/** @param {boolean} isOpen */
function setMenu(isOpen) {
  document.body.classList.toggle('menu-open', isOpen);
  document.querySelector('.menu')?.setAttribute('aria-expanded', String(isOpen));
}

/** @param {string[]} names @param {() => void} changed */
function tenantChooser(names, changed) {
  if (names.length === 1) return '';
  const choose = (/** @type {Event} */ event) => {
    remember({ tenant: /** @type {HTMLInputElement} */ (event.target).value.trim() });
    changed();
  };
  const hidePage = (/** @type {boolean} */ hidden) => document.querySelector('main')?.toggleAttribute('hidden', hidden);
  // A cluster-wide key that may not list tenants can still name one. No result is shown next to half a name.
  const input = names.length
    ? html`<select @change=${choose}>${options(names, session.tenant)}</select>`
    : html`<input .value=${session.tenant} placeholder="default" @change=${choose}
        @input=${() => hidePage(true)} @blur=${() => hidePage(false)} />`;
  return html`<label class="tenant">Tenant${input}</label>`;
}

/** @typedef {Record<'changed' | 'signIn' | 'signOut', () => void>} Actions */

/** @param {Actions} actions */
function account({ signIn, signOut }) {
  const user = session.info?.user;
  const roles = user?.roles.map((role) => ROLES[role]?.name ?? role).join(', ');
  const reach = user && !may('cluster-wide') && user.tenants.length === 1 && user.tenants[0] !== 'default';
  const about = user ? `${roles}${reach ? ` at ${user.tenants[0]}` : ''}` : 'Sign-in is not required';
  return html`<div class="account" role="group" aria-label="Account">
    <span class="avatar" aria-hidden="true">${user ? user.name.slice(0, 1) : icon('person')}</span>
    <div><b>${user?.name ?? 'Full access'}</b><p class="hint">${about} ${isPasswordSession(session.key) ? html`<a href="#/account" @click=${() => setMenu(false)}>Your account</a>` : ''}</p></div>
    ${user ? button('Sign out', signOut) : session.info?.single_sign_on ? button('Sign in', signIn) : ''}
  </div>`;
}

/** @param {string[]} tenants @param {Actions} actions */
export function navigation(tenants, actions) {
  const current = location.hash !== '#/account' && resolve(location.hash).entry.title;
  const link = (/** @type {Entry} */ it) =>
    html`<a href=${it.views[0].path} aria-current=${it.title === current ? 'page' : 'false'}
      @click=${() => setMenu(false)}>${icon(it.icon)}${it.title}</a>`;
  const isListed = (/** @type {Entry} */ it) =>
    it.views[0].path !== '#/start' || session.needsSetup || it.title === current;
  const group = (/** @type {[string, Entry[]]} */ [name, entries]) => [
    name && html`<p>${name}</p>`,
    // A hidden entry keeps its slot, so that no link that is being clicked or has the focus becomes another.
    entries.map((it) => (isListed(it) ? link(it) : '')),
  ];
  return html`<div class="brand"><img src="/console/icon.svg" alt="" /><b>dnc</b>${manualLink('Manual', 'README')}</div>
    <button class="menu" type="button" aria-expanded="false"
      @click=${() => setMenu(!document.body.classList.contains('menu-open'))}>${icon('menu')}Menu</button>
    ${tenantChooser(tenants, actions.changed)}
    <nav aria-label="Pages">${allowedGroups().map(group)}</nav>
    ${account(actions)}`;
}
