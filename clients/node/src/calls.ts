// The request of each operation, and the validation of its response.

import { randomUUID } from 'node:crypto';

import type { Response } from 'undici';

import { isObject, parseObject, responseError, type JsonObject } from './errors.js';
import type {
  AddedSuppression,
  Answer,
  BulkAnswer,
  BulkCheck,
  Check,
  Consent,
  Exemption,
  GateDecision,
  MadeCalls,
  NewSuppression,
  NotDialed,
  RecordedCalls,
  ReleasedAttempt,
  ScrubQuery,
} from './models.js';
import type { Policy, Timeouts } from './retry.js';

export const API = '/api/v1/dnc';
const MS_PER_NUMBER = 0.1;
const SCRUB_ROUNDS = 3;
const ZIP_TRAILER = 'PK\x05\x06';

export interface HttpRequest {
  path: string;
  /** A request with a body is a POST. */
  body?: string | Uint8Array;
  headers?: Record<string, string>;
}

export interface Call<T> extends HttpRequest {
  policy: Policy;
  /** Returns the result of a valid response, and throws DncError for any other. */
  read(response: Response, body: Buffer): T;
  /** False if another router may have a better result. */
  isFinal?(result: T): boolean;
  /** A slow request gets all the remaining time, once the router has responded to a probe. */
  isSlow?: boolean;
}

export function query(parameters: Record<string, string | number | boolean | string[] | null | undefined>): string {
  const search = new URLSearchParams();
  for (const [name, values] of Object.entries(parameters)) {
    for (const value of [values ?? []].flat()) search.append(name, String(value));
  }
  return search.toString();
}

function json(path: string, body: object, headers: Record<string, string> = {}): HttpRequest {
  return { path: API + path, body: JSON.stringify(body), headers: { 'content-type': 'application/json', ...headers } };
}

function jsonReader<T>(status: number, isValid: (document: JsonObject) => boolean): Call<T>['read'] {
  return (response, body) => {
    const document = parseObject(body);
    if (response.status === status && isValid(document)) return document as T;
    throw responseError(response, body);
  };
}

function isAnswer(value: unknown): boolean {
  if (!isObject(value)) return false;
  if (value.may_call === true) return value.verdict === 'CLEAR' && value.on_dnc_list === false;
  return value.may_call === false && value.on_dnc_list === true;
}

function isAvailable(answer: Answer): boolean {
  return answer.unknown_cause !== 'unavailable';
}

export function check(request: Check, { failoverMs, checkMs }: Timeouts): Call<Answer> {
  return {
    ...json('/check', request),
    policy: { failoverMs, totalMs: checkMs },
    read: jsonReader(200, isAnswer),
    isFinal: isAvailable,
  };
}

export function checkBulk(request: BulkCheck, { failoverMs, checkMs }: Timeouts): Call<BulkAnswer> {
  const count = request.phone_numbers.length;
  return {
    ...json('/check/bulk', request),
    policy: { failoverMs: failoverMs + count * MS_PER_NUMBER, totalMs: checkMs },
    read: jsonReader(
      200,
      ({ results }) => Array.isArray(results) && results.length === count && results.every(isAnswer),
    ),
    isFinal: ({ results }) => results.every(isAvailable),
  };
}

export function gate({ phone_number, ...parameters }: Check, { failoverMs, checkMs }: Timeouts): Call<GateDecision> {
  return {
    path: `${API}/gate/${encodeURIComponent(phone_number)}?${query(parameters)}`,
    policy: { failoverMs, totalMs: checkMs },
    read(response, body) {
      const verdict = response.headers.get('dnc-verdict') ?? undefined;
      const warnings = response.headers.get('dnc-warnings')?.split(',') ?? [];
      // The header distinguishes the gate from a proxy or another service that returns 204.
      if (response.status === 204 && verdict !== undefined) return { allowed: true, verdict, warnings };
      const error = responseError(response, body);
      if (error.code !== 'call-stopped') throw error;
      // Routers before release 0.5 send no parameters.
      return { verdict, ...error.problem?.params, allowed: false, warnings };
    },
  };
}

export function recordConsent({ basis, ...consent }: Consent, timeouts: Timeouts): Call<Exemption> {
  if (!['consent', 'express_consent'].includes(basis) || 'ground' in consent) {
    throw new TypeError('give basis, as consent (written) or express_consent, and no ground');
  }
  return {
    // Routers before release 0.5 know only the name `ground`.
    ...json('/exemptions', { ...consent, ground: basis }, { 'idempotency-key': randomUUID() }),
    policy: { failoverMs: timeouts.failoverMs, totalMs: timeouts.optOutMs },
    read: jsonReader(201, (document) => typeof document.exemption_id === 'string'),
  };
}

export function notDialed(request: NotDialed, { failoverMs, optOutMs }: Timeouts): Call<ReleasedAttempt> {
  return {
    ...json('/calls/not-dialed', request, { 'idempotency-key': randomUUID() }),
    policy: { failoverMs, totalMs: optOutMs },
    read: jsonReader(200, (document) => typeof document.released === 'boolean'),
  };
}

export function optOut(request: NewSuppression, key: string, timeouts: Timeouts): Call<AddedSuppression> {
  return {
    ...json('/suppression', { ...request, request_id: undefined }, { 'idempotency-key': key }),
    policy: { failoverMs: timeouts.failoverMs, totalMs: timeouts.optOutMs },
    read: jsonReader(201, (document) => typeof document.suppression_id === 'string'),
  };
}

export function reportCalls(request: MadeCalls, { failoverMs, optOutMs }: Timeouts): Call<RecordedCalls> {
  return {
    ...json('/calls', request),
    policy: { failoverMs, totalMs: optOutMs },
    isSlow: true,
    read: jsonReader(200, (document) => document.recorded === request.calls.length),
  };
}

export function scrub(file: Uint8Array, options: ScrubQuery, { failoverMs, scrubMs }: Timeouts): Call<Buffer> {
  return {
    path: `${API}/scrub?${query(options)}`,
    body: file,
    headers: { 'content-type': 'application/octet-stream' },
    policy: { failoverMs, totalMs: scrubMs, maxRounds: SCRUB_ROUNDS },
    isSlow: true,
    read(response, body) {
      // A zip without a comment ends with a 22-byte trailer, which a truncated one lacks.
      if (response.status === 200 && body.subarray(-22, -18).toString('latin1') === ZIP_TRAILER) return body;
      throw responseError(response, body);
    },
  };
}
