// Files that come and go.

import { request } from './api.js';
import { icon } from './icons.js';
import { html } from './ui.js';

/** @param {string} name @param {BlobPart} content */
export function save(name, content) {
  const href = URL.createObjectURL(new Blob([content]));
  Object.assign(document.createElement('a'), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

/** Saves an answer once all of it is there. @param {string} name @param {string} route @param {RequestOptions} options */
export function download(name, route, options) {
  return request(route, { seconds: 600, ...options }, async (answer) => {
    save(name, await answer.blob());
    const missing = answer.headers.get('dnc-missing-witnesses');
    return `Saved as ${name}.${missing ? ` Not yet signed by these witnesses: ${missing}.` : ''}`;
  });
}

/** Whether `given` replaces files of other names, whose options must not carry over. @param {File[]} files @param {File[]} given */
export const areOthers = (files, given) =>
  files.length > 0 && files.map((it) => it.name).join() !== given.map((it) => it.name).join();

/**
 * A place to drop files on, or to choose them. It must be inside a form.
 * @param {string} text @param {File[]} files @param {(files: File[], form: HTMLFormElement) => void} take
 */
export function dropZone(text, files, take) {
  const chosen = (/** @type {Event} */ event) => {
    const input = /** @type {HTMLInputElement} */ (event.target);
    const given = [...((event instanceof DragEvent ? event.dataTransfer : input)?.files ?? [])];
    if (event.type === 'change') input.value = '';
    if (given.length) take(given, /** @type {HTMLFormElement} */ (input.closest('form')));
  };
  const names = files.length > 3 ? `${files.length} files` : files.map(({ name }) => name).join(', ');
  return html`<label class="drop ${files.length ? 'chosen' : ''}" @drop=${chosen}>${icon(files.length ? 'document' : 'upload')}
    <b>${names || 'Drop a file here, or choose one'}</b>${files.length ? 'Drop or choose another to replace it.' : text}
    <input class="unseen" type="file" multiple @change=${chosen} /></label>`;
}
