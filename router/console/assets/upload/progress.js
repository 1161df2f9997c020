// The progress of an upload, and of a list that the server downloads and loads.

import { bytes } from '../format.js';
import { html, row } from '../ui.js';

/** @type {Record<string, string>} */
const PHASES = {
  listing: 'Looking for new files',
  fetching: 'Downloading',
  reading: 'Reading the files',
  staging: 'Storing the numbers',
  sealing: 'Verifying the list',
  activating: 'Activating the list',
};

/** Screen readers get the figure from the bar, instead of an announcement at each step. @type {(work: string, fraction: number, figure: string) => unknown} */
const bar = (work, fraction, figure) =>
  row(
    html`<progress class="info" aria-label=${work} value=${fraction}></progress>${work}… <span aria-hidden="true">${figure}</span>`,
  );

/** @param {string} work */
const waiting = (work) => row(html`<progress class="info" aria-label=${work}></progress>${work}…`);

/** @type {(work: string, done: number, total: number) => unknown} */
const share = (work, done, total) =>
  total ? bar(work, done / total, `${Math.floor((100 * done) / total)}%`) : waiting(work);

/** @param {{ files: File[], upload: UploadState }} sending @param {string} task what the router does after the upload */
export function progress({ files, upload: { sent, work, pass = 1 } }, task) {
  const size = files.reduce((sum, it) => sum + it.size, 0);
  if (sent < 1) return bar('Uploading', sent, `${bytes(Math.round(size * sent))} of ${bytes(size)}`);
  if (!work) return waiting(task);
  if (work.phase === 'checking' && work.done >= work.total) return waiting('Preparing the results');
  if (work.done >= work.total) return waiting(task);
  const reading = pass > 1 ? `${task} (pass ${pass})` : task;
  return share(work.phase === 'reading' ? reading : (PHASES[work.phase] ?? task), work.done, work.total);
}

/** @param {Api.RunningSync} running */
export const syncProgress = ({ phase = '', done, total }) => share(PHASES[phase] ?? 'Loading the list', done, total);
