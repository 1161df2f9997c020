// Requests to the router's public API, each with a deadline.

import { diagnosticOf, explained, is } from './advice.js';
import { session } from './session.js';

/** A request that failed, in words for people. */
export class Failure extends Error {
  /** @param {string} message @param {Partial<Api.Problem>} problem */
  constructor(message, problem = {}) {
    super(message);
    this.problem = problem;
  }
}

const PROGRESS_INTERVAL_MS = 700;

const randomId = () => crypto.getRandomValues(new Uint32Array(4)).join('-');

/** The last write of which it is not known whether it was done. Sent again, it has the same Idempotency-Key. */
let unsettled = { write: '', key: '' };

/**
 * Sends a request such as `GET /api/v1/dnc/stats`, and reads its answer.
 * @template T
 * @param {string} route @param {RequestOptions} options @param {(answer: Response) => Promise<T>} read
 */
export async function request(route, options, read) {
  const { path = {}, query = {}, json, signal, seconds = 15 } = options;
  if (options.key === undefined && session.sso) await session.renew(seconds);
  const { key = session.key, tenant = session.tenant } = options;
  const [method, pattern] = route.split(' ');
  const url = new URL(
    pattern.replace(/{(\w+)}/g, (_, name) => encodeURIComponent(path[name])),
    location.origin,
  );
  for (const [name, value] of Object.entries(query)) if (value) url.searchParams.set(name, String(value));
  const body = json ? JSON.stringify(json) : options.body;
  const writes = method !== 'GET' && !options.readOnly;

  const headers = new Headers(options.headers);
  if (key) headers.set('authorization', `Bearer ${key}`);
  if (tenant) headers.set('x-dnc-tenant', tenant);
  if (json) headers.set('content-type', 'application/json');
  if (options.progress) headers.set('x-request-id', randomId());
  if (writes) {
    const write = [tenant, method, url, json && body].join();
    if (unsettled.write !== write) unsettled = { write, key: randomId() };
    if (options.idempotent) headers.set('idempotency-key', unsettled.key);
  }

  const deadline = AbortSignal.timeout(seconds * 1000);
  const transfers = Number(method !== 'GET' && seconds > 120);
  session.transfers += transfers;
  try {
    const ends = AbortSignal.any(signal ? [signal, deadline] : [deadline]);
    const answer = await (options.progress
      ? upload(method, url, headers, /** @type {Blob | FormData} */ (body), ends, options.progress)
      : fetch(url, { method, headers, body, signal: ends, cache: 'no-store', redirect: 'error' }));
    if (answer.status === 401 && options.key === undefined && key === session.key) session.refused(writes);
    if (!answer.ok) throw await refusal(answer);
    const value = await read(answer);
    // A 207 has items that are still open.
    if (writes && answer.status !== 207) unsettled.write = '';
    return value;
  } catch (error) {
    if (error instanceof Failure) throw error;
    const what = deadline.aborted ? `The server did not respond within ${seconds} s.` : 'The server did not respond.';
    throw new Failure(writes ? `${what} The change may or may not have been saved. Try again.` : `${what} Try again.`);
  } finally {
    session.transfers -= transfers;
  }
}

/**
 * A request that is answered with JSON.
 * @template {keyof Api.Answers} R
 * @param {R} route @param {RequestOptions} options @returns {Promise<Api.Answers[R]>}
 */
export const call = (route, options = {}) => request(route, options, (answer) => answer.json());

/**
 * Sends a file and reports the progress, which fetch cannot do. The response has no headers.
 * @param {string} method @param {URL} url @param {Headers} headers @param {Blob | FormData} body @param {AbortSignal} signal
 * @param {(state: UploadState) => void} progress @returns {Promise<Response>}
 */
function upload(method, url, headers, body, signal, progress) {
  return new Promise((resolve, reject) => {
    signal.throwIfAborted();
    const xhr = new XMLHttpRequest();
    xhr.open(method, url);
    headers.forEach((value, name) => xhr.setRequestHeader(name, value));
    xhr.responseType = 'blob';
    xhr.upload.onprogress = ({ loaded, total }) => progress({ sent: loaded / (total || 1) });
    xhr.upload.onload = async () => {
      const [path, isRunning] = [{ id: headers.get('x-request-id') ?? '' }, () => xhr.readyState !== xhr.DONE];
      progress({ sent: 1 });
      for (let [pass, last] = [1, 0]; ;) {
        await new Promise((resume) => setTimeout(resume, PROGRESS_INTERVAL_MS));
        if (!isRunning()) return;
        // Another router may respond, or none. The upload's own response reports any failure.
        const work = await call('GET /api/v1/dnc/files/progress/{id}', { path, signal }).catch(() => undefined);
        if (!work?.phase || !isRunning()) continue;
        if (work.phase === 'reading' && work.done < last) pass += 1;
        last = work.done;
        progress({ sent: 1, work, pass });
      }
    };
    xhr.onload = () => resolve(new Response(xhr.response?.size ? xhr.response : null, { status: xhr.status }));
    xhr.onerror = xhr.onabort = reject;
    signal.addEventListener('abort', () => xhr.abort());
    xhr.send(body);
  });
}

/** @param {Response} answer */
async function refusal(answer) {
  const problem = { ...(await answer.json().catch(() => ({}))), status: answer.status };
  const diagnostic = diagnosticOf(problem);
  const [detail, isDenied] = [explained(diagnostic), is(diagnostic, 'permission_denied')];
  return new Failure(isDenied ? `Your role does not allow this. Ask your administrator. ${detail}` : detail, problem);
}
