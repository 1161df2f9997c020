// Changes that the user makes on a page, with or without a dialog, and the outcome of the last one.

import { Failure } from './api.js';
import { holding, isHeld } from './page.js';
import { button, failure, form, html, outcome, render, row } from './ui.js';

/**
 * Shows a form in a dialog, and runs `work` with its fields. After a failure, the dialog stays open with what was typed.
 * @template T @param {Question} question @param {(fields: Fields) => Promise<T>} work
 * @returns {Promise<T | undefined>} nothing if the user cancels
 */
export function ask({ title, text, action, danger, fields }, work) {
  const dialog = document.createElement('dialog');
  dialog.ariaLabel = title;
  return new Promise((resolve) => {
    /** @param {Fields} values */
    async function send(values) {
      if (isHeld()) return;
      draw('');
      try {
        resolve(await holding(() => work(values)));
        dialog.close();
      } catch (error) {
        draw(failure(error instanceof Failure ? error : new Failure(String(error))));
      }
    }
    const buttons = row(
      button('Cancel', () => dialog.close()),
      html`<button class=${danger ? 'danger' : 'primary'}>${action}</button>`,
    );
    /** @param {unknown} error */
    function draw(error) {
      const content = form(send, fields, html`<div role="alert">${error}</div>`, buttons);
      render(html`<h2>${title}</h2><p class="hint">${text}</p>${content}`, dialog);
    }
    draw('');
    dialog.onclose = () => {
      resolve(undefined);
      dialog.remove();
    };
    // As a part of the page, it closes with the page.
    document.querySelector('main')?.appendChild(dialog).showModal();
  });
}

/** Asks before something that is hard to undo. @param {Question} question */
export const confirmed = (question) => ask({ danger: true, ...question }, async () => true);

/** @param {Page} page @param {() => unknown} refresh runs after every attempt, because a failed one may have been applied */
export function changes(page, refresh) {
  const last = page.task((_, /** @type {() => Promise<unknown>} */ work) => work());
  return {
    /** `work` returns the message to show. @param {() => Promise<unknown>} work */
    run: (work) => last.once(() => work().finally(refresh)),
    /** @param {Question} question @param {(fields: Fields) => Promise<unknown>} work */
    async ask(question, work) {
      const message = await ask(question, (fields) => {
        last.clear();
        return work(fields).finally(refresh);
      });
      if (message === undefined) return;
      await last.run(async () => message);
      document.querySelector('.outcome:has(.note)')?.scrollIntoView({ block: 'nearest' });
    },
    clear: () => last.clear(),
    view: () => html`<div class="outcome">${outcome(last)}</div>`,
  };
}
