// The first run: a checklist from an empty cluster to a scrubbed file. Each step has its form in place.

import { call } from '../../api.js';
import { changes } from '../../changes.js';
import { icon } from '../../icons.js';
import { may } from '../../session.js';
import { badge, button, html, link, note, primary, row, shown } from '../../ui.js';
import { ABOUT_COLUMNS, exemptionImporter } from '../exemptions/import.js';
import { settings } from '../hours/settings.js';
import { connector } from '../integrations/index.js';
import { ftcConnection, ftcSteps } from '../lists/ftc.js';
import load from '../lists/load.js';
import { optOutImporter } from '../opt-outs/import.js';
import { purchases } from './buy.js';
import { progress, STEPS } from './progress.js';

/** The content of each step. @param {Page} page @param {ReturnType<typeof purchases>['states']} states @param {() => void} changed @returns {Record<string, () => unknown>} */
function contents(page, states, changed) {
  const federal = load(page, { registry: 'federal', type: 'federal' }, () => [states.refresh(), changed()]);
  const ftc = may('cluster-wide') && ftcConnection(page, 'federal', () => [states.refresh(), changed()]);
  const [optOuts, customers, dialer] = [
    optOutImporter(page, changed),
    exemptionImporter(page, changed),
    connector(page, changed),
  ];
  const policies = page.load((signal) => call('GET /api/v1/dnc/policies', { signal }));
  const saving = changes(page, () => [policies.refresh(), changed()]);
  return {
    federal: () => [
      html`<p>You may not make sales calls to numbers on the National Do Not Call (DNC) Registry. Until it is loaded, every number is blocked.</p>`,
      ftc
        ? [ftc(), html`<p>Or download the files yourself:</p>`, ftcSteps(), federal.view()]
        : note('', 'Lists are shared by all tenants. Ask the person who runs dnc to load your area codes.'),
    ],
    states: states.view,
    optOuts: () => [
      html`<p>Everyone who has asked your company not to call must stay blocked. Export that list from your dialer or CRM, and drop it here.</p>`,
      optOuts(),
    ],
    customers: () => [
      html`<p>You may call a number on the national list for 18 months after a purchase, for 3 months after an inquiry, or with written consent. ${ABOUT_COLUMNS}</p>`,
      customers(),
    ],
    hours: () => [shown(policies, (it) => settings(it, saving)), saving.view()],
    dialer: () => [
      html`<p>A scrub is only as current as the moment it was made. A connected dialer also respects today's opt-outs.</p>`,
      dialer(),
    ],
    scrub: () => [
      html`<p>Drop a lead file, and get back a clean file to dial, a blocked file and a receipt.</p>`,
      row(link('Scrub a lead file', '#/scrub', { style: 'button primary' })),
    ],
  };
}

/** @param {Page} page */
export default function start(page) {
  /** The open step. It stays open when it is done, so that its outcome is seen. @type {number | undefined} */
  let open;
  /** @type {Record<string, boolean>} */
  let done = {};
  const state = page.poll(15, async (signal) => {
    done = await progress(signal);
    open ??= STEPS.findIndex(({ id }) => !done[id]);
    return done;
  });
  const { states, others } = purchases(page);
  const content = contents(page, states, () => state.refresh());

  /** @param {number} at */
  function go(at) {
    open = at;
    page.draw();
    queueMicrotask(() =>
      /** @type {HTMLElement | null} */ (document.querySelector('.steps [aria-expanded=true]'))?.focus(),
    );
  }

  /** @param {typeof STEPS[0]} step @param {number} at */
  function item({ id, title, isRequired }, at) {
    const next = done[id] ? primary('Next step', () => go(at + 1)) : button('Skip for now', () => go(at + 1));
    return html`<li class=${done[id] ? 'good' : ''}>
      <h2><button type="button" aria-expanded=${at === open} @click=${() => go(at === open ? -1 : at)}>
        <span class="mark" aria-hidden="true">${done[id] ? icon('check') : at + 1}</span><span>${title}</span>
        ${done[id] ? badge('good', 'Done') : isRequired ? badge('', 'Required') : ''}</button></h2>
      ${at === open ? html`<div>${content[id]()}${at < STEPS.length - 1 ? html`<div class="row next">${next}</div>` : ''}</div>` : ''}</li>`;
  }

  return () => [
    shown(state, () =>
      STEPS.every(({ id }) => done[id]) ? note('good', 'You are all set. ', link('Go to the Overview', '#/')) : '',
    ),
    open === undefined ? '' : [html`<ol class="steps">${STEPS.map(item)}</ol>`, others()],
  ];
}
