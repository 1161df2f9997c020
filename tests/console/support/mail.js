// A mail server on loopback.

import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';

import { SMTPServer } from 'smtp-server';

import { temporaryFolder } from './server.js';

/** Accepts mail only after STARTTLS, a greeting with a name and a login. It has no mailbox named `gone`. */
export async function mailServer(t) {
  const [messages, folder] = [[], temporaryFolder()];
  const certificate = 'req -x509 -newkey rsa:2048 -nodes -keyout key.pem -out cert.pem -subj /CN=mail';
  const extensions = '-addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE';
  execFileSync('openssl', `${certificate} ${extensions}`.split(' '), { cwd: folder, stdio: 'pipe' });
  const server = new SMTPServer({
    key: readFileSync(join(folder, 'key.pem')),
    cert: readFileSync(join(folder, 'cert.pem')),
    disableReverseLookup: true,
    onAuth: ({ username, password }, _, done) =>
      done(password === 'mail secret' ? null : new Error('no'), { user: username }),
    onRcptTo: ({ address }, { hostNameAppearsAs }, done) =>
      done(address.startsWith('gone@') || hostNameAppearsAs.startsWith('[') ? new Error('no such user') : null),
    async onData(stream, _, done) {
      messages.push(Buffer.from((await text(stream)).split('\r\n\r\n')[1], 'base64').toString());
      done();
    },
  });
  server.on('error', (error) => t.diagnostic(error.message));
  await new Promise((listening) => server.listen(0, '127.0.0.1', listening));
  t.after(() => server.close());
  return { messages, ca: join(folder, 'cert.pem'), host: `127.0.0.1:${server.server.address().port}` };
}
