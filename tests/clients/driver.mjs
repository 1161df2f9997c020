// Lets the Python tests call the installed Node package. Each line of input is a call, and each line of output its outcome.

import { createInterface } from 'node:readline';

import { Client, DncError, verifyWebhook, WebhookVerificationError } from 'dnc-client';

const clients = new Map();
const streams = [];

const methods = {
  open: (name, options) => void clients.set(name, new Client(options)),
  close: (name) => clients.get(name).close(),
  check: (name, request) => clients.get(name).check(request),
  check_bulk: (name, request) => clients.get(name).checkBulk(request),
  gate: (name, request) => clients.get(name).gate(request),
  gate_decision: (name, request) => clients.get(name).gateDecision(request),
  not_dialed: (name, request) => clients.get(name).notDialed(request),
  record_consent: (name, request) => clients.get(name).recordConsent(request),
  opt_out: (name, { idempotency_key, ...request }) =>
    clients.get(name).optOut(request, { idempotencyKey: idempotency_key }),
  report_calls: (name, request) => clients.get(name).reportCalls(request),
  scrub: async (name, { file, ...options }) =>
    (await clients.get(name).scrub(Buffer.from(file, 'hex'), options)).toString('hex'),
  subscribe: (name, query) => streams.push(clients.get(name).subscribe(query)) - 1,
  next: async (_, { stream }) => (await streams[stream].next()).value,
  verify_webhook: (_, { secret, body, headers }) => verifyWebhook(secret, Buffer.from(body, 'hex'), headers),
};

async function outcome({ client, method, request }) {
  try {
    return { result: await methods[method](client, request) };
  } catch (error) {
    if (error instanceof DncError) return { error: { ...error, message: error.message } };
    if (error instanceof WebhookVerificationError) return { unverified: error.message };
    return { bug: error.stack };
  }
}

createInterface({ input: process.stdin }).on('line', async (line) => {
  const call = JSON.parse(line);
  console.log(JSON.stringify({ id: call.id, ...(await outcome(call)) }));
});
