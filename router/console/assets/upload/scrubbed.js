// Recognizes a lead file by the record of its scrub, so that it is not imported as opt-outs by mistake.

import { call } from '../api.js';
import { dateOfTime } from '../format.js';
import { may } from '../session.js';

/** A file is hashed in memory. */
const MAX_BYTES = 200 << 20;

/** A warning if exactly this file was scrubbed. @param {File} file @param {AbortSignal} [signal] @returns {Promise<Api.Diagnostic[]>} */
export async function scrubbedBefore(file, signal) {
  // Pages without TLS cannot compute a checksum.
  if (!may('compliance:read') || !crypto.subtle || file.size > MAX_BYTES) return [];
  const digest = new Uint8Array(await crypto.subtle.digest('SHA-256', await file.arrayBuffer()));
  const sha256 = [...digest].map((byte) => byte.toString(16).padStart(2, '0')).join('');
  const query = { kind: 'scrub', limit: 1000 };
  const page = await call('GET /api/v1/dnc/history', { query, signal }).catch(() => undefined);
  const scrub = page?.records.find((it) => it.sha256 === sha256);
  if (page && !scrub) return [];
  const finding = scrub
    ? `This is a lead file: it was scrubbed on ${dateOfTime(scrub.started_at)}.`
    : 'The history could not be read, so this may be a lead file.';
  const message = `${finding} Import it only if all of these people asked not to be called.`;
  return [{ code: 'unspecified', level: 'warning', message, params: {} }];
}
