import { randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';

// Node's own fetch has another version of undici, which may reject this version's Agent.
import { Agent, fetch, Headers, type Response } from 'undici';

import * as calls from './calls.js';
import { DncError, responseError } from './errors.js';
import { EventParser, type DncEvent } from './events.js';
import type * as models from './models.js';
import { Attempts, DEFAULT_TIMEOUTS, pause, Routers, type Attempt, type Timeouts } from './retry.js';

const PROBE = { path: '/healthz' };
const MAX_RECONNECT_JITTER_MS = 500;

export interface ClientOptions {
  /** The REST base URLs of the routers, in order of preference. */
  routers: string | readonly string[];
  apiKey?: string;
  /** The tenant, for a cluster-wide key. */
  tenant?: string;
  /** A PEM file with the CA certificates to trust instead of the default ones. */
  caFile?: string;
  timeouts?: Partial<Timeouts>;
}

export interface SubscribeOptions {
  /** Aborting it ends the iteration without an error. */
  signal?: AbortSignal;
}

/** A client for the REST API. Each method rejects with DncError unless a router returns a valid response. */
export class Client {
  readonly #routers: Routers;
  readonly #timeouts = { ...DEFAULT_TIMEOUTS };
  readonly #headers = new Headers();
  readonly #agent: Agent;
  readonly #closed = new AbortController();

  constructor({ routers, apiKey, tenant, caFile, timeouts }: ClientOptions) {
    this.#routers = new Routers(routers);
    for (const name of Object.keys(DEFAULT_TIMEOUTS) as (keyof Timeouts)[]) {
      this.#timeouts[name] = timeouts?.[name] ?? DEFAULT_TIMEOUTS[name];
    }
    if (apiKey !== undefined) {
      // Headers would quote an invalid header, and so the key, in its error.
      if (!/^[ -~]+$/.test(apiKey.trim())) throw new TypeError('apiKey must be one line of ASCII text');
      this.#headers.set('authorization', `Bearer ${apiKey.trim()}`);
    }
    if (tenant !== undefined) this.#headers.set('x-dnc-tenant', tenant);
    // An agent is the only way to give fetch a CA. Its own timeouts would cut a long scrub short.
    const ca = caFile === undefined ? undefined : readFileSync(caFile);
    this.#agent = new Agent({ connect: { ca }, headersTimeout: 0, bodyTimeout: 0, keepAliveTimeout: 60_000 });
  }

  /** Closes all connections. Requests in flight fail, and subscriptions end. */
  async close(): Promise<void> {
    this.#closed.abort();
    await this.#agent.destroy();
  }

  /** Checks one number. Call it only if `may_call` is true. */
  async check(request: models.Check): Promise<models.Answer> {
    return this.#send(calls.check(request, this.#timeouts));
  }

  /** Checks up to 1,000 numbers. `results` is in request order. */
  async checkBulk(request: models.BulkCheck): Promise<models.BulkAnswer> {
    return this.#send(calls.checkBulk(request, this.#timeouts));
  }

  /** Resolves to whether the gate allows the call. */
  async gate(request: models.Check): Promise<boolean> {
    return (await this.gateDecision(request)).allowed;
  }

  /** Like `gate`, but also returns why. Call only if `allowed` is true. */
  async gateDecision(request: models.Check): Promise<models.GateDecision> {
    return this.#send(calls.gate(request, this.#timeouts));
  }

  /** Reports that a call that the gate allowed was not dialed, so that it does not count as an attempt. */
  async notDialed(request: models.NotDialed): Promise<models.ReleasedAttempt> {
    return this.#send(calls.notDialed(request, this.#timeouts));
  }

  /** Records a consent, which needs `consent:write`. It never overrides an opt-out. */
  async recordConsent(consent: models.Consent): Promise<models.Exemption> {
    return this.#send(calls.recordConsent(consent, this.#timeouts));
  }

  /** Records an opt-out. After a retryable error, call again with the error's `idempotencyKey`. */
  async optOut(
    request: models.NewSuppression,
    options: { idempotencyKey?: string } = {},
  ): Promise<models.AddedSuppression> {
    const key = options.idempotencyKey || request.request_id || randomUUID();
    try {
      return await this.#send(calls.optOut(request, key, this.#timeouts));
    } catch (error) {
      if (error instanceof DncError) error.idempotencyKey = key;
      throw error;
    }
  }

  /** Reports up to 10,000 calls that were made, for the compliance report. A retry counts no call twice. */
  async reportCalls(request: models.MadeCalls): Promise<models.RecordedCalls> {
    return this.#send(calls.reportCalls(request, this.#timeouts));
  }

  /** Scrubs the content of a lead file. Resolves to a zip with the clean rows, the blocked rows and a receipt. */
  async scrub(file: Uint8Array, options: models.ScrubQuery = {}): Promise<Buffer> {
    return this.#send(calls.scrub(file, options, this.#timeouts));
  }

  /** Yields events at least once each. When a stream ends, it resumes on any router. */
  async *subscribe(query: models.SubscribeQuery = {}, options: SubscribeOptions = {}): AsyncGenerator<DncEvent, void> {
    const signal = AbortSignal.any([this.#closed.signal, options.signal ?? []].flat());
    const policy = { failoverMs: this.#timeouts.failoverMs, totalMs: this.#timeouts.reconnectMs };
    let cursor = query.cursor;
    while (!signal.aborted) {
      const attempts = new Attempts(this.#routers, policy, signal);
      let parser = new EventParser();
      for await (const attempt of attempts) {
        parser = new EventParser();
        signal.addEventListener('abort', attempt.abort);
        try {
          yield* this.#stream(attempt, { ...query, cursor }, parser);
        } catch (error) {
          if (signal.aborted) return;
          attempts.failed(attempt, error);
        } finally {
          signal.removeEventListener('abort', attempt.abort);
          attempt.abort();
        }
        if (parser.hasEvents) break;
      }
      if (!parser.hasEvents && !signal.aborted) throw attempts.error;
      cursor = parser.cursor ?? cursor;
      // The jitter spreads out the subscribers of a failed router.
      await pause(parser.retryAfterMs + Math.random() * MAX_RECONNECT_JITTER_MS, signal);
    }
  }

  /** Yields the events of one connection, and throws when it ends. */
  async *#stream(attempt: Attempt, query: models.SubscribeQuery, parser: EventParser): AsyncGenerator<DncEvent> {
    const idleMs = this.#timeouts.streamIdleMs;
    await attempt.within(attempt.timeoutMs, this.#exchange(attempt, PROBE));
    const response = await attempt.within(
      idleMs,
      this.#fetch(attempt, { path: `${calls.API}/events?${calls.query(query)}` }),
    );
    if (response.status !== 200 || !response.body) {
      throw responseError(response, Buffer.from(await attempt.within(idleMs, response.arrayBuffer())));
    }
    const reader = (response.body as ReadableStream<Uint8Array>).getReader();
    for (;;) {
      // Only the wait for the router is timed, not the application's handling of an event.
      const { done, value } = await attempt.within(idleMs, reader.read());
      if (done) break;
      yield* parser.feed(value);
    }
    throw Object.assign(new DncError('the router closed the event stream'), { retryAfterMs: parser.retryAfterMs });
  }

  async #send<T>(call: calls.Call<T>): Promise<T> {
    const attempts = new Attempts(this.#routers, call.policy, this.#closed.signal);
    let result: T | undefined;
    for await (const attempt of attempts) {
      try {
        if (call.isSlow) await attempt.within(attempt.timeoutMs, this.#exchange(attempt, PROBE));
        const timeoutMs = call.isSlow ? attempts.timeLeftMs() : attempt.timeoutMs;
        result = call.read(...(await attempt.within(timeoutMs, this.#exchange(attempt, call))));
        if (call.isFinal?.(result) ?? true) return result;
        this.#routers.demote(attempt.router);
      } catch (error) {
        attempts.failed(attempt, error);
      }
    }
    if (result !== undefined) return result;
    if (this.#closed.signal.aborted) throw Object.assign(new DncError('the client is closed'), { retryable: false });
    throw attempts.error;
  }

  async #exchange(attempt: Attempt, request: calls.HttpRequest): Promise<[Response, Buffer]> {
    const response = await this.#fetch(attempt, request);
    return [response, Buffer.from(await response.arrayBuffer())];
  }

  #fetch({ router, signal }: Attempt, { path, body, headers }: calls.HttpRequest): Promise<Response> {
    return fetch(router + path, {
      method: body === undefined ? 'GET' : 'POST',
      headers: { ...Object.fromEntries(this.#headers), ...headers },
      body,
      signal,
      redirect: 'manual',
      dispatcher: this.#agent,
    });
  }
}
