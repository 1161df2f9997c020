import type { Response } from 'undici';

import type { Problem } from './models.js';

/** A request failed. After any error, do not call the number. */
export class DncError extends Error {
  override name = 'DncError';
  /** Whether the same request may succeed later. */
  retryable = true;
  /** The HTTP status, if a router rejected the request. */
  status?: number;
  /** The router's error document. */
  problem?: Problem;
  /** The stable error code, such as `not-authenticated`. */
  code?: Problem['code'];
  /** The delay that the router requested. */
  retryAfterMs = 0;
  /** The key of a failed opt-out. Retry with it, because the opt-out may have been recorded. */
  idempotencyKey?: string;
}

export type JsonObject = Record<string, unknown>;

export function isObject(value: unknown): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

/** Returns an empty object for anything but a JSON object. */
export function parseObject(text: Buffer | string): JsonObject {
  try {
    const value: unknown = JSON.parse(text.toString());
    return isObject(value) ? value : {};
  } catch {
    return {};
  }
}

/** The error for a response that is not the expected one. */
export function responseError({ status, headers }: Response, body: Buffer): DncError {
  if (status < 400) return new DncError(`malformed response with status ${status}`);
  const document = parseObject(body);
  const problem = 'code' in document && 'detail' in document ? (document as Problem) : undefined;
  return Object.assign(new DncError(problem ? `${status} ${problem.code}: ${problem.detail}` : `status ${status}`), {
    retryable: status === 408 || status === 429 || status >= 500,
    status,
    problem,
    code: problem?.code,
    retryAfterMs: Number(headers.get('retry-after-ms')) || Number(headers.get('retry-after')) * 1000 || 0,
  });
}
