// Real processes of dnc, on loopback and in a folder of their own.

import { spawn } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';

/** How long anything is waited for. Only a test that fails takes so long. */
export const PATIENCE_MS = Number(process.env.PATIENCE_MS ?? 60_000);

export const day = (daysAgo = 0) => new Date(Date.now() - daysAgo * 86_400_000).toISOString().slice(0, 10);

/** Asks until the answer is truthy. */
export async function until(what, ask) {
  const deadline = Date.now() + PATIENCE_MS;
  for (;;) {
    const answer = await ask();
    if (answer) return answer;
    if (Date.now() > deadline) throw new Error(`waited in vain until ${what}`);
    await pause(100);
  }
}

/** Below the ephemeral range, so that no outgoing connection takes a port before its server binds it. */
const unusedPorts = Array.from({ length: 1000 }, (_, offset) => 17410 + offset);

/** Returns a free loopback address, and never the same one twice. */
export async function freeAddress() {
  while (unusedPorts.length > 0) {
    // Removed before the first `await`, so that a concurrent call cannot pick it.
    const [port] = unusedPorts.splice(randomInt(unusedPorts.length), 1);
    const server = createServer().listen(port, '127.0.0.1');
    if (!(await once(server, 'listening').catch(() => false))) continue;
    await new Promise((closed) => server.close(closed));
    return `127.0.0.1:${port}`;
  }
  throw new Error('no free port');
}

const running = new Set();
process.on('exit', () => running.forEach((child) => child.kill('SIGKILL')));

export function dnc(args, folder, variables) {
  const own = Object.entries(process.env).filter(([name]) => !/^(DNC|OTEL)_/.test(name));
  const child = spawn(process.env.DNC ?? 'dnc', args, {
    cwd: folder,
    env: { ...Object.fromEntries(own), ...variables },
  });
  child.said = '';
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (child.said += text));
  child.ended = once(child, 'close').finally(() => running.delete(child));
  running.add(child);
  return child;
}

export class Router {
  static async start(args, folder, variables = {}) {
    const [grpc, http] = [await freeAddress(), await freeAddress()];
    const child = dnc([...args, '--grpc-listen', grpc, '--http-listen', http], folder, variables);
    const router = Object.assign(new this(), { url: `http://${http}`, child, folder });
    await until('the router is ready', async () => {
      if (!running.has(child)) throw new Error(`dnc ${args[0]} has ended:\n${child.said}`);
      return (await router.fetch('/readyz').catch(() => ({}))).ok;
    }).catch((cause) => {
      // A process that stays would keep the tests from ending.
      child.kill('SIGKILL');
      throw new Error(`${cause.message}\n${child.said}`, { cause });
    });
    return router;
  }

  fetch(path, options) {
    return fetch(this.url + path, { signal: AbortSignal.timeout(PATIENCE_MS), ...options });
  }

  /** A request below /api/v1 that must succeed. It is repeated while a busy machine makes it unavailable. */
  api(method, path, body, moreHeaders = {}) {
    const isJson = typeof body === 'object';
    const headers = {
      'content-type': isJson ? 'application/json' : 'application/octet-stream',
      'idempotency-key': crypto.randomUUID(),
      ...moreHeaders,
    };
    let mayBeDone = false;
    return until(`${method} ${path} is answered`, async () => {
      const answer = await this.fetch(`/api/v1${path}`, {
        method,
        headers,
        body: isJson ? JSON.stringify(body) : body,
      });
      const text = await answer.text();
      mayBeDone ||= answer.status === 503;
      if (answer.status === 503) return undefined;
      if (mayBeDone && answer.status === 409 && body?.name) return {};
      if (!answer.ok) throw new Error(`${method} ${path}: ${text}`);
      return JSON.parse(text);
    });
  }

  /** Waits until this router has heard of a key of the role telephony that another one has made. */
  knows(key) {
    const headers = { 'x-api-key': key };
    return until('the key is known', async () => (await this.fetch('/api/v1/dnc/events/info', { headers })).ok);
  }

  async kill() {
    this.child.kill('SIGKILL');
    await this.child.ended;
  }
}

export class Cluster extends Router {
  #routers = [];

  /** `backups` turns on continuous backups. */
  static async dev({ backups = false } = {}) {
    const folder = mkdtempSync(join(tmpdir(), 'dnc-console-'));
    const variables = backups ? { DNC_BACKUP__PLACE: `file://${folder}/backups` } : {};
    if (backups) mkdirSync(join(folder, 'backups'));
    const cluster = await this.start(['dev', '--data-dir', 'data'], folder, variables);
    await until('dnc dev says that it is ready', () => cluster.child.said.includes('ready:'));
    return cluster;
  }

  /** One more router. With `keys` it needs them, and has the first one as `adminKey`. */
  async addRouter({ keys = false } = {}) {
    const { members } = await this.api('GET', '/cluster/status');
    const voters = members.filter(({ role }) => role === 'voter').map(({ address }) => address);
    // No test is about speed: on a busy machine a slow check would be UNKNOWN, and a slow write a 503.
    const variables = { DNC_DEADLINE_MS: '8000', DNC_WRITE_DEADLINE_MS: '12000' };
    const file = join(this.folder, `admin-${this.#routers.length}.key`);
    if (keys) {
      await dnc(['key', 'generate', '--out', file], this.folder).ended;
      Object.assign(variables, { DNC_AUTHENTICATION: 'required', DNC_ADMIN_KEY_FILE: file });
    }
    const router = await Router.start(['router', '--meta', voters.join()], this.folder, variables);
    if (keys) router.adminKey = readFileSync(file, 'utf8').trim();
    this.#routers.push(router);
    return router;
  }

  /** Loads a full list. `query` is added to the parameters of the import. */
  load(registry, numbers, { covers = '201', daysAgo = 0, name = `${registry}.txt`, query = '' } = {}) {
    const parameters = `registry=${registry}&file_name=${name}&list_date=${day(daysAgo)}&covers=${covers}${query}`;
    return this.api('POST', `/dnc/import?${parameters}`, numbers.join('\n'));
  }

  /** Opens the calling hours of these places all day and calls by hand, so that no result depends on the time of the test. */
  async callAnyTime(places = ['US', 'US-NJ']) {
    const rule = (place) => ({ place, weekdays: '00:00-24:00', citation: 'a test' });
    // The tests' numbers are in New Jersey, which requires consent even for a manual call to a wireless number.
    const call = { state: 'NJ', channel: 'voice', purpose: 'marketing', technology: 'manual', line_type: 'wireless' };
    const consent = { ...call, required: 'none', effective: '2026-01-01', citation: 'a test' };
    await this.api('PATCH', '/dnc/policies', {
      global: true,
      add_hours_rules: places.map(rule),
      add_consent_rules: [consent],
    });
    await this.api('PATCH', '/dnc/policies', {
      defaults: [{ technology: 'manual', purpose: 'marketing', channel: 'voice' }],
    });
  }

  optOut(number, reason = 'asked on a call') {
    return this.api('POST', '/dnc/suppression', { phone_number: number, reason, added_by: 'agent-7' });
  }

  verdict(number) {
    return until('a check is answered in time', async () => {
      const answer = await this.api('GET', `/dnc/check/${number}`);
      return answer.unknown_cause !== 'unavailable' && answer.verdict;
    });
  }

  /** What `dnc audit verify` says of a proof that holds. */
  async verifyProof(proof) {
    writeFileSync(join(this.folder, 'proof.json'), proof);
    writeFileSync(join(this.folder, 'public-key'), (await this.api('GET', '/dnc/audit')).public_key);
    const child = dnc(['audit', 'verify', 'proof.json', '--public-key', 'public-key'], this.folder);
    const [code] = await child.ended;
    if (code !== 0) throw new Error(child.said);
    return child.said;
  }

  async stop() {
    await Promise.all([this, ...this.#routers].map((router) => router.kill()));
    rmSync(this.folder, { recursive: true, force: true });
  }
}
