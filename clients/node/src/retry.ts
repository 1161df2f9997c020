// The retry policy: which router is tried, for how long, and when.

import { setTimeout as sleep } from 'node:timers/promises';

import { DncError } from './errors.js';

const FIRST_PAUSE_MS = 10;
const MAX_PAUSE_MS = 2000;
const MAX_DOUBLINGS = 4;

export interface Timeouts {
  /** How long a router has to respond before the next one is tried. It doubles each time that all routers have failed. */
  failoverMs: number;
  /** All attempts of a check or a gate request. */
  checkMs: number;
  /** All attempts of an opt-out or a call report. */
  optOutMs: number;
  /** All attempts of a scrub. */
  scrubMs: number;
  /** The silence after which a subscriber reconnects. A router sends a bookmark every 15 seconds. */
  streamIdleMs: number;
  /** How long a subscriber tries to connect before it fails. */
  reconnectMs: number;
}

export const DEFAULT_TIMEOUTS: Timeouts = {
  failoverMs: 300,
  checkMs: 1000,
  optOutMs: 10_000,
  scrubMs: 600_000,
  streamIdleMs: 40_000,
  reconnectMs: 120_000,
};

export interface Policy {
  failoverMs: number;
  totalMs: number;
  maxRounds?: number;
}

/** Base URLs in order of preference. A router that fails moves to the end, so later requests do not wait for it. */
export class Routers {
  order: readonly string[];

  constructor(urls: string | readonly string[]) {
    this.order = [urls].flat().map((url) => url.replace(/\/+$/, ''));
    if (this.order.length === 0 || !this.order.every((url) => /^https?:\/\//.test(url))) {
      throw new TypeError('routers must be one or more http:// or https:// URLs');
    }
  }

  demote(router: string): void {
    this.order = [...this.order.filter((url) => url !== router), router];
  }
}

/** One request to one router, which can be aborted. */
export class Attempt {
  readonly #controller = new AbortController();
  readonly signal: AbortSignal = this.#controller.signal;

  constructor(
    readonly router: string,
    readonly timeoutMs: number,
  ) {}

  /** Aborts the attempt unless `step`, which must use `signal`, settles in time. */
  async within<T>(ms: number, step: Promise<T>): Promise<T> {
    const timer = setTimeout(() => this.#controller.abort(new DncError(`${this.router}: no response in time`)), ms);
    try {
      return await step;
    } finally {
      clearTimeout(timer);
    }
  }

  readonly abort = (): void => this.#controller.abort();
}

/** The attempts of one request: rounds over all routers, with a pause between rounds, until the deadline. */
export class Attempts {
  error = new DncError('no router responded in time');
  readonly #deadline: number;
  #retryAfterMs = 0;

  constructor(
    private readonly routers: Routers,
    private readonly policy: Policy,
    private readonly signal?: AbortSignal,
  ) {
    this.#deadline = performance.now() + policy.totalMs;
  }

  timeLeftMs(): number {
    return Math.max(0, this.#deadline - performance.now());
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Attempt> {
    for (let round = 0; round < (this.policy.maxRounds ?? Infinity); round++) {
      if (round > 0) {
        const backoffMs = Math.min(FIRST_PAUSE_MS * 2 ** (round - 1), MAX_PAUSE_MS);
        const pauseMs = Math.max(backoffMs, this.#retryAfterMs) * (1 + Math.random() / 2);
        if (pauseMs >= this.timeLeftMs()) return;
        await pause(pauseMs, this.signal);
        this.#retryAfterMs = 0;
      }
      const timeoutMs = this.policy.failoverMs * 2 ** Math.min(round, MAX_DOUBLINGS);
      for (const router of this.routers.order) {
        if (this.timeLeftMs() === 0 || this.signal?.aborted) return;
        yield new Attempt(router, Math.min(timeoutMs, this.timeLeftMs()));
      }
    }
  }

  /** Records a failure, and throws it if another attempt cannot help. */
  failed({ router }: Attempt, cause: unknown): void {
    // The message of a fetch error is always "fetch failed".
    const reason = cause instanceof Error && cause.cause instanceof Error ? cause.cause : cause;
    this.error = cause instanceof DncError ? cause : new DncError(`${router}: ${String(reason)}`, { cause });
    if (!this.error.retryable) throw this.error;
    this.#retryAfterMs = Math.max(this.#retryAfterMs, this.error.retryAfterMs);
    this.routers.demote(router);
  }
}

/** Waits for `ms`, or until `signal` is aborted. */
export async function pause(ms: number, signal?: AbortSignal): Promise<void> {
  await sleep(ms, undefined, { signal }).catch(() => undefined);
}
