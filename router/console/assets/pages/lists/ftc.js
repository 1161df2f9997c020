// Where the files of the National DNC Registry come from: the FTC's site, or its download service.

import { call } from '../../api.js';
import { changes } from '../../changes.js';
import { time } from '../../format.js';
import { button, field, hint, html, moreOptions, note, row } from '../../ui.js';
import { sentence } from '../../words.js';

export const ftcSteps = () => html`<ol class="how">
  <li>Sign in at <a href="https://telemarketing.donotcall.gov" target="_blank" rel="noreferrer">telemarketing.donotcall.gov</a>,
    the site of the Federal Trade Commission (FTC). If you are new there, register your company and subscribe to the area
    codes that you call. The first five are free.</li>
  <li>Download the <b>full list</b> for each area code, as flat text or XML.</li>
  <li>Drop all of the files below. Do not unzip or rename them: the names contain the date and the area code.</li>
  <li>Repeat this at least every 31 days. The Overview shows how many days are left.</li>
</ol>`;

const isService = (/** @type {string} */ url) => url.endsWith('/DownloadSvc.asmx');

/** @param {string} url the registry's current source */
const question = (url) => ({
  title: 'Download from the FTC every day',
  text: 'This feature has not been run against the FTC itself, only against a simulation, so check the first download. The FTC serves each file only once a day.',
  action: 'Connect',
  fields: [
    field('Organization ID', 'organization_id', { required: true, hint: 'not your SAN' }),
    field('Downloader password', 'password', { type: 'password', required: true, autocomplete: 'new-password' }),
    field('I agree to the certification at telemarketing.donotcall.gov, and dnc may send it in my name', 'certify', {
      type: 'checkbox',
      required: true,
    }),
    field('We subscribe to all area codes', 'all', { type: 'checkbox' }),
    moreOptions(
      field("The password is the authorized representative's", 'representative', { type: 'checkbox' }),
      field('Address of the service', 'url', { type: 'url', value: isService(url) ? url : '', hint: "the FTC's" }),
    ),
  ],
});

/** @param {Api.Syncs} it */
function lastDownload({ running, syncs }) {
  const last = syncs.find((it) => it.trigger !== 'import');
  if (running || !last) return note('', running ? 'Downloading from the FTC…' : 'No recent download from the FTC.');
  return last.status === 'failed'
    ? note('bad', 'The last download from the FTC failed. ', sentence(last.message ?? ''))
    : hint(['Last download from the FTC: ', time(last.started_at), `, ${last.status}.`]);
}

/** The automatic download. @param {Page} page @param {string} id the registry @param {() => unknown} changed */
export function ftcConnection(page, id, changed) {
  const path = { id };
  let [url, isRunning] = ['', false];
  const state = page.poll(5, async (signal) => {
    url = (await call('GET /api/v1/dnc/registries/{id}', { path, signal })).url ?? '';
    if (!isService(url)) return undefined;
    const syncs = await call('GET /api/v1/dnc/registries/{id}/syncs', { path, query: { limit: 20 }, signal });
    if (isRunning && !syncs.running) changed();
    isRunning = !!syncs.running;
    return syncs;
  });
  const change = changes(page, () => state.refresh());
  const connect = () =>
    change.ask(question(url), async ({ certify, all, representative, ...login }) => {
      const json = { ...login, certify: !!certify, all_area_codes: !!all, representative: !!representative };
      await call('PUT /api/v1/dnc/registries/{id}/ftc', { path, json, seconds: 40 });
      isRunning = true;
    });
  return () => [
    row(button(isService(url) ? 'Change the FTC login' : 'Download from the FTC automatically', connect)),
    state.value && lastDownload(state.value),
  ];
}
