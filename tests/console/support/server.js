// A process of `dnc server`, on loopback.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { request } from 'node:https';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';

import { dnc, freeAddress, PATIENCE_MS, Router, until } from './cluster.js';

export const PASSWORD = 'planning tulip gravel';

const folders = [];
process.on('exit', () => folders.forEach((folder) => rmSync(folder, { recursive: true, force: true, maxRetries: 5 })));

export function temporaryFolder(parent = tmpdir()) {
  const folder = mkdtempSync(join(parent, 'dnc-server-'));
  folders.push(folder);
  return folder;
}

export class Server extends Router {
  static async launch(
    t,
    { folder = temporaryFolder(), behindProxy = false, variables = {}, http, awaited = /https:\S+\/setup\/\w+/ } = {},
  ) {
    const grpc = await freeAddress();
    http ??= await freeAddress();
    const proxy = behindProxy ? ['--behind-proxy', '--url', variables.DNC_URL ?? `https://${http}`] : [];
    const child = dnc(
      ['server', '--data-dir', 'data', '--grpc-listen', grpc, '--http-listen', http, ...proxy],
      folder,
      {
        DNC_EVENTS__PRIVATE_TARGETS: '127.0.0.0/8',
        ...variables,
        DNC_DEADLINE_MS: '8000',
        DNC_WRITE_DEADLINE_MS: '12000',
      },
    );
    const server = Object.assign(new this(), {
      url: `http${behindProxy ? '' : 's'}://${http}`,
      grpc,
      http,
      child,
      folder,
    });
    t.after(() => server.kill());
    [server.setupLink] = await until(`the server prints ${awaited}`, () => {
      assert.equal(child.exitCode, null, child.said);
      return child.said.match(awaited);
    });
    server.adminKey = readFileSync(join(folder, 'data/admin.key'), 'utf8').trim();
    return server;
  }

  /** A new server that is restored from a recovery file. */
  static async restore(t, recoveryFile) {
    const server = await this.launch(t, { behindProxy: true });
    const step = (json) => server.send('', 'POST /setup', { token: server.setupLink.split('/').pop(), ...json });
    assert.equal((await step({ recovery_file: recoveryFile })).status, 200);
    await until('the restore is done', async () => (await step().catch(() => ({}))).state === 'done').catch((cause) =>
      assert.fail(`${cause.message}\n${server.child.said}`),
    );
    return server;
  }

  /** Node's own `fetch` cannot be told to trust the server's CA. */
  async fetch(path, options = {}) {
    if (this.url.startsWith('http:')) return super.fetch(path, options);
    const [ca, signal] = [readFileSync(join(this.folder, 'data/ca.crt')), AbortSignal.timeout(PATIENCE_MS)];
    const [response] = await once(
      request(this.url + path, { ...options, ca, signal, agent: false }).end(options.body),
      'response',
    );
    return new Response((await text(response)) || null, { status: response.statusCode });
  }

  /** Waits until the server has started again after `work`. */
  async restarts(work) {
    const { length } = this.child.said;
    await work();
    await until('the server has restarted', () => this.child.said.includes('ready: data', length));
  }

  backedUp() {
    return until('there is a backup', async () => (await this.api('GET', '/cluster/backups/status')).recovery_point);
  }

  api(method, path, body) {
    return super.api(method, path, body, { 'x-api-key': this.adminKey });
  }

  /** The status and the body of one request. */
  async send(key, route, json, tenant) {
    const [method, path] = route.split(' ');
    const headers = {
      'content-type': 'application/json',
      ...(key && { authorization: `Bearer ${key}` }),
      ...(tenant && { 'x-dnc-tenant': tenant }),
    };
    const response = await this.fetch(`/api/v1${path}`, { method, headers, body: JSON.stringify(json) });
    return { ...JSON.parse((await response.text()) || '{}'), status: response.status };
  }

  /** The output of a command. */
  async command(...args) {
    const child = dnc(args, this.folder, {
      DNC_ROUTER: `https://${this.grpc}`,
      DNC_CA: 'data/ca.crt',
      DNC_KEY_FILE: 'data/admin.key',
    });
    await child.ended;
    return child.said;
  }
}
