// Where the files of the National DNC Registry come from: the FTC's site, or its download service.

import { call } from '../../api.js';
import { changes } from '../../changes.js';
import { count, listed, some, time } from '../../format.js';
import { button, field, hint, html, moreOptions, note, row } from '../../ui.js';
import { syncProgress } from '../../upload/progress.js';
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

/** @param {Api.Sync} sync @param {Api.Version | undefined} version the one that it activated, if it is still kept */
function result({ status, message, records_added: added, records_removed: removed }, version) {
  if (status !== 'done') return sentence(message || 'the FTC has no newer list');
  const areas = listed(version?.coverage?.map((it) => it.area) ?? [], 12);
  const size = version
    ? ` The list has ${some(version.numbers, 'number')} in ${some(version.areas, 'area code')}${areas && `: ${areas}`}.`
    : '';
  return `${some(added, 'number')} added, ${count(removed)} removed.${size}`;
}

/** @param {Api.Syncs & Pick<Api.Registry, 'versions'>} it */
function lastDownload({ running, syncs, versions }) {
  const last = syncs.find((it) => it.trigger !== 'import');
  if (running) return syncProgress(running);
  if (!last) return hint('No recent download from the FTC.');
  if (last.status === 'failed')
    return note('bad', 'The last download from the FTC failed. ', sentence(last.message ?? ''));
  if (last.status === 'held')
    return note('warn', 'The last download from the FTC is on hold under Versions. ', sentence(last.message ?? ''));
  const version = versions.find((it) => it.version === last.version);
  return hint(['Last download from the FTC: ', time(last.started_at), `. ${result(last, version)}`]);
}

/** The automatic download. @param {Page} page @param {string} id the registry @param {() => unknown} changed */
export function ftcConnection(page, id, changed) {
  const path = { id };
  let [url, isRunning] = ['', false];
  const state = page.poll(5, async (signal) => {
    const registry = await call('GET /api/v1/dnc/registries/{id}', { path, signal });
    url = registry.url ?? '';
    if (!isService(url)) return undefined;
    const syncs = await call('GET /api/v1/dnc/registries/{id}/syncs', { path, query: { limit: 20 }, signal });
    if (isRunning && !syncs.running) changed();
    isRunning = !!syncs.running;
    return { ...syncs, versions: registry.versions };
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
