// The lead lists that a dialer calls, and the file of their newly blocked numbers.

import { call, request } from '../../api.js';
import { changes } from '../../changes.js';
import { download, save } from '../../files.js';
import { count, dateOfTime, some, time } from '../../format.js';
import { may, session } from '../../session.js';
import {
  badge,
  button,
  card,
  cardWith,
  empty,
  folded,
  form,
  hint,
  html,
  link,
  note,
  primary,
  row,
  shown,
  table,
} from '../../ui.js';
import { checkbox } from '../../upload/controls.js';
import { sentence } from '../../words.js';
import { markInUse } from './use.js';

const SECONDS = 300;
const MAX_DOWNLOADS_SHOWN = 3;

/** @type {Record<string, string>} */
const STATES = { overdue: 'Overdue', failed: 'Check failed', lost: 'Numbers lost' };

/** Longer than the first check of the largest list. */
const FIRST_CHECK_MS = 30 * 60_000;

/** @param {Api.LeadList} it */
const isStarting = (it) =>
  it.state === 'overdue' && !it.checked_at && Date.now() - Date.parse(it.in_use_since) < FIRST_CHECK_MS;
const toneOf = (/** @type {Api.LeadList} */ it) => (isStarting(it) ? '' : it.state === 'overdue' ? 'warn' : 'bad');
const fileName = (/** @type {string | null} */ id) => `newly-blocked-${id}.csv`;
const nameOf = (/** @type {Api.LeadList} */ it) => it.file_name || 'an unnamed file';

/** @param {Page} page */
export default function inUse(page) {
  let e164 = false;
  const found = page.poll(60, (signal) => call('GET /api/v1/dnc/leads/lists', { signal, seconds: SECONDS }));
  const change = changes(page, () => found.refresh());

  const downloadBlocked = (list = '') =>
    change.run(() =>
      request('GET /api/v1/dnc/leads/blocked', { query: { list, e164 }, seconds: SECONDS }, async (answer) => {
        const name = fileName(answer.headers.get('dnc-download-id'));
        save(name, await answer.blob());
        return `Saved as ${name}. Import it into your dialer's DNC list, and then confirm it here.`;
      }),
    );

  const downloadUnknown = (list = '') =>
    change.run(() => download('do-not-call-for-now.csv', 'GET /api/v1/dnc/leads/unknown', { query: { list, e164 } }));

  /** @param {Api.LeadDownload} it */
  const confirm = ({ id }) =>
    change.run(async () => {
      await call('POST /api/v1/dnc/leads/downloads/{id}/confirm', { path: { id }, seconds: SECONDS });
      return `Confirmed. The numbers in ${fileName(id)} are left out of later files.`;
    });

  /** @param {Api.LeadList} it */
  const check = (it) =>
    change.run(async () => {
      const { state, problem = '' } = await markInUse(it.id);
      return state === 'current' ? `Checked ${nameOf(it)}.` : sentence(problem);
    });

  /** @param {Api.LeadList} it */
  const end = (it) =>
    change.ask(
      {
        title: `Stop using ${nameOf(it)}?`,
        text: `Remove these leads from your dialer first. dnc no longer checks them${
          it.newly_blocked ? `, and drops their ${some(it.newly_blocked, 'newly blocked number')} from the file` : ''
        }.`,
        action: 'Stop using',
        danger: true,
      },
      async () => {
        await call('DELETE /api/v1/dnc/leads/lists/{id}', { path: { id: it.id }, seconds: SECONDS });
        return `${nameOf(it)} is no longer in use.`;
      },
    );

  /** @param {Api.LeadDownload} it @param {Api.LeadList[]} lists */
  function unconfirmed(it, lists) {
    const only = lists.find(({ id }) => id === it.list);
    const source = lists.length > 1 ? ` from ${only ? nameOf(only) : 'all lists'}` : '';
    return html`<li><div><b>${fileName(it.id)}</b>${hint([some(it.numbers, 'number'), source, ', downloaded ', time(it.downloaded_at)])}</div>
      ${may('dnc:write') ? button('My dialer has this file', () => confirm(it), fileName(it.id)) : ''}</li>`;
  }

  /** @param {Api.LeadLists} all */
  function blocked({ lists, newly_blocked: total, unknown, downloads }) {
    const late = lists.filter((it) => it.state !== 'current');
    const headline = late.length
      ? html`<b>${total ? `At least ${some(total, 'newly blocked number')}` : 'Not all lists are checked'}</b>`
      : html`<b>${total ? some(total, 'newly blocked number') : 'No newly blocked numbers'}</b>`;
    const setFormat = () => (e164 = !e164);
    return card(
      "For your dialer's DNC list",
      html`<div class="headline"><p>${headline}</p>${row(total ? primary('Download', () => downloadBlocked()) : '')}</div>`,
      hint(
        session.usesBrands &&
          lists.length > 1 &&
          total + unknown &&
          'The files cover all lists. If your dialer keeps brands apart, download each list below.',
      ),
      change.view(),
      late.map((it) => note(toneOf(it), html`<b>${nameOf(it)}:</b> ${sentence(it.problem ?? '')}`)),
      downloads.length
        ? html`<ul class="facts">${downloads.slice(0, MAX_DOWNLOADS_SHOWN).map((it) => unconfirmed(it, lists))}</ul>`
        : '',
      total || unknown
        ? folded(
            'File format',
            form(() => {}, checkbox('Start each number with +1', e164, setFormat)),
          )
        : '',
    );
  }

  /** @param {number} unknown */
  const toPause = (unknown) =>
    cardWith(
      `Pause ${some(unknown, 'other number')} for now`,
      button('Download the numbers to pause', () => downloadUnknown()),
      hint(
        "A DNC list has expired, a restore is not confirmed, or a consent, state or attempt rule applies. That can change, so do not add them to your dialer's DNC list.",
      ),
    );

  /** @param {Api.LeadList[]} lists */
  function listTable(lists) {
    /** @type {(numbers: number, save: () => unknown, about: string) => unknown} */
    const figure = (numbers, save, about) =>
      numbers && lists.length > 1 ? button(`Download ${count(numbers)}`, save, about) : count(numbers);
    /** @param {Api.LeadList} it */
    const actions = (it) =>
      row(
        may('dnc:write') && it.state !== 'lost' ? button('Check now', () => check(it), nameOf(it)) : '',
        may('dnc:write') ? button('Stop using', () => end(it), nameOf(it)) : '',
      );
    return table('Lead lists in use', lists, {
      File: (it) => [
        html`<b>${nameOf(it)}</b>`,
        hint(it.brand && `Brand: ${it.brand}`),
        hint(it.campaign && `Campaign: ${it.campaign}`),
        hint(`In use since ${dateOfTime(it.in_use_since)}`),
      ],
      Checked: (it) =>
        it.state === 'current'
          ? time(it.checked_at)
          : badge(toneOf(it), isStarting(it) ? 'Checking' : (STATES[it.state] ?? it.state)),
      Numbers: (it) => count(it.numbers),
      'Newly blocked': (it) =>
        figure(it.newly_blocked, () => downloadBlocked(it.id), `the newly blocked numbers of ${nameOf(it)}`),
      'To pause': (it) => figure(it.unknown, () => downloadUnknown(it.id), `the numbers to pause of ${nameOf(it)}`),
      Actions: actions,
    });
  }

  /** @param {Api.LeadLists} all */
  function content(all) {
    if (all.lists.length)
      return [blocked(all), all.unknown ? toPause(all.unknown) : '', card('Lead lists in use', listTable(all.lists))];
    const next = all.available
      ? 'After a scrub, select “Mark as in use”. dnc then checks its clean numbers every day, and collects those that you may no longer call.'
      : 'This needs stored scrub results. Ask the person who runs dnc to turn them on.';
    const start = all.available ? link('Scrub a lead file', '#/scrub', { style: 'button' }) : '';
    return card('Lead lists in use', change.view(), empty('No lead list is in use', next, start));
  }

  return () => shown(found, content);
}
