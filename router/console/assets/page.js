// The life of a page: what it asks for, and that all of it ends when the page is left.

import { Failure } from './api.js';

export const isHeld = () => document.body.classList.contains('held');

/** Runs `work` while the console takes no input: a double click writes once, and the outcome is seen. @template T @param {() => Promise<T>} work */
export async function holding(work) {
  document.body.classList.add('held');
  return work().finally(() => document.body.classList.remove('held'));
}

for (const type of ['click', 'keydown', 'beforeinput', 'drop', 'beforeunload']) {
  const hold = (/** @type {Event} */ event) => {
    if (!isHeld() || !event.isTrusted || /** @type {KeyboardEvent} */ (event).key === 'Tab') return;
    event.preventDefault();
    event.stopPropagation();
  };
  addEventListener(type, hold, true);
}

/**
 * The state of something that is asked for. Only the newest run counts, and a failure takes the value away.
 * @template T @template {unknown[]} [A=[]]
 */
export class Task {
  /** @type {T | undefined} */
  value;
  /** @type {Failure | undefined} */
  error;
  busy = false;
  #run = new AbortController();

  /** @param {Page} page @param {(signal: AbortSignal, ...args: A) => Promise<T>} work */
  constructor(page, work) {
    this.page = page;
    this.work = work;
  }

  clear() {
    this.#run.abort();
    this.value = this.error = undefined;
    this.busy = false;
    this.page.draw();
  }

  /** Runs with nothing of the run before on the screen. @param {A} args */
  run(...args) {
    this.clear();
    return this.refresh(...args);
  }

  /** Runs while the console takes no input. @param {A} args */
  async once(...args) {
    if (!isHeld()) await holding(() => this.run(...args));
  }

  /** Runs while the value before stays. @param {A} args */
  async refresh(...args) {
    this.#run.abort();
    this.#run = new AbortController();
    const signal = AbortSignal.any([this.#run.signal, this.page.signal]);
    this.busy = true;
    let value, error;
    try {
      value = await this.work(signal, ...args);
    } catch (thrown) {
      error = thrown instanceof Failure ? thrown : new Failure(String(thrown));
    }
    if (signal.aborted) return;
    Object.assign(this, { value, error, busy: false });
    this.page.draw();
  }
}

export class Page {
  /** @param {AbortSignal} signal aborted when the page is left @param {() => void} draw */
  constructor(signal, draw) {
    this.signal = signal;
    this.draw = draw;
  }

  /** @template T @template {unknown[]} A @param {(signal: AbortSignal, ...args: A) => Promise<T>} work */
  task(work) {
    return new Task(this, work);
  }

  /** A task that starts now. @template T @param {(signal: AbortSignal) => Promise<T>} work */
  load(work) {
    const task = this.task(work);
    task.refresh();
    return task;
  }

  /**
   * Does something again and again, with a pause between, while the page is open and can be seen.
   * @param {number} seconds @param {(signal: AbortSignal) => Promise<void>} work
   */
  repeat(seconds, work) {
    let seen = new AbortController();
    const begin = async () => {
      seen.abort();
      seen = new AbortController();
      const signal = AbortSignal.any([seen.signal, this.signal]);
      while (!signal.aborted && !document.hidden) {
        await work(signal);
        await new Promise((done) => setTimeout(done, seconds * 1000));
      }
    };
    document.addEventListener('visibilitychange', begin, { signal: this.signal });
    begin();
  }

  /** A task that keeps itself fresh. @template T @param {number} seconds @param {(signal: AbortSignal) => Promise<T>} work */
  poll(seconds, work) {
    const task = this.task(work);
    this.repeat(seconds, async () => {
      if (task.error?.problem.status !== 403) await task.refresh();
    });
    return task;
  }
}
