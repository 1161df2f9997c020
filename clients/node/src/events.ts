// Events from a stream or a webhook.

import { Webhook } from 'standardwebhooks';

import { DncError, isObject, parseObject } from './errors.js';
import type { Schemas } from './models.js';

/** A CloudEvent. Newer routers can send types and fields that are not documented here. */
export type DncEvent = Schemas['CloudEvent'];

/** Returns the event in a webhook request, or throws WebhookVerificationError. `body` must be exactly as received. */
export function verifyWebhook(
  secret: string,
  body: string | Uint8Array,
  headers: Headers | Record<string, string | string[] | undefined>,
): DncEvent {
  const entries = headers instanceof Headers ? [...headers] : Object.entries(headers);
  const strings = Object.fromEntries(entries.map(([name, value]) => [name, String(value ?? '')]));
  return new Webhook(secret).verify(body, strings) as DncEvent;
}

/** Parses the server-sent events of one connection. */
export class EventParser {
  /** The cursor of the last complete event. */
  cursor?: string;
  hasEvents = false;
  retryAfterMs = 0;
  readonly #decoder = new TextDecoder();
  #buffer = '';
  #data: string[] = [];
  #id = '';

  *feed(chunk: Uint8Array): Generator<DncEvent> {
    const lines = (this.#buffer + this.#decoder.decode(chunk, { stream: true })).split(/\r?\n/);
    this.#buffer = lines.pop() ?? '';
    for (const line of lines) {
      const [, name, value = ''] = /^([^:]*):? ?(.*)$/s.exec(line) ?? [];
      if (name === 'data') this.#data.push(value);
      else if (name === 'id') this.#id = value;
      else if (name === 'retry' && /^\d+$/.test(value)) this.retryAfterMs = Number(value);
      else if (line === '' && this.#data.length > 0) yield this.#dispatch();
    }
  }

  #dispatch(): DncEvent {
    const event = parseObject(this.#data.join('\n'));
    if (typeof event.type !== 'string') {
      // Skipping it could lose an opt-out, and a new connection would deliver it again.
      throw Object.assign(new DncError('malformed event'), { retryable: false });
    }
    if (this.#id) this.cursor = this.#id;
    if (event.type === 'dnc.stream.closing' && isObject(event.data)) {
      this.retryAfterMs = Number(event.data.retry_after_ms) || 0;
    }
    this.hasEvents = true;
    this.#data = [];
    return event as unknown as DncEvent;
  }
}
