// A mock of the FTC's SOAP download service. Like the service, it serves each file only once.

import { once } from 'node:events';
import { createReadStream } from 'node:fs';
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';
import { pipeline } from 'node:stream/promises';

import { zipSync } from 'fflate';

import { day } from './cluster.js';

const NAMESPACE = 'https://telemarketing.donotcall.gov/DownloadSvc/';
export const LOGIN = { organization_id: '10000000-00000', password: 'a<b&c', certify: true };

/** A full list with every multiple of 400, such as 555-0000, and the `extra` numbers. */
export function fullList(area, daysAgo, extra = []) {
  const numbers = [...Array.from({ length: 20_000 }, (_, at) => 2_000_000 + at * 400), ...extra].sort();
  const name = `${day(daysAgo)}_${area}_1B4E28BA.txt`;
  const archive = zipSync({ [name]: Buffer.from(numbers.map((it) => `${area},${it}\n`).join('')) });
  return { area, name: `${name}.zip`, content: Buffer.from(archive) };
}

/** A file has its `content`, or a `path` from which it is streamed. */
export async function ftcMock(t, files) {
  const [mock, token] = [{ files, calls: [] }, crypto.randomUUID()];
  const result = (code, value = '') => [`<code>${code}</code><value>`, value, '</value>'];
  const urlOf = (file) => `${new URL(mock.url).origin}/full/${file.name}`;
  const operations = {
    Login(given) {
      if (mock.loginCode) return result(mock.loginCode);
      if (given('enumCertify') !== 'Agree') return result('CertificationNotAgreed');
      const isValid = given('strCoPwd') === 'a&lt;b&amp;c' && given('userType') === 'Downloader';
      return isValid ? result('LoginOK', token) : result('LoginFailed');
    },
    GetURLS: () =>
      mock.files.map((it) => `<string>${it.isServed ? `${it.area}: Already downloaded today.` : urlOf(it)}</string>`),
    GetDNCFileByUrl(given) {
      const file = mock.files.find((it) => urlOf(it) === given('fileUrl'));
      if (!file || file.isServed) return result(file ? 'AlreadyDownloadedToday' : 'InvalidRequest');
      file.isServed = true;
      return result('DownloadOK', file.path ? createReadStream(file.path, 'base64') : file.content.toString('base64'));
    },
  };
  const server = createServer(async (request, response) => {
    const [body, name] = [await text(request), request.headers.soapaction?.slice(NAMESPACE.length + 1, -1)];
    const given = (element) => body.match(new RegExp(`<${element}>(.*?)</${element}>`))?.[1];
    if (!operations[name] || !body.includes(`<${name} xmlns="${NAMESPACE}">`)) return response.writeHead(404).end();
    mock.calls.push(name);
    if (mock.faults?.length)
      return response.writeHead(500).end(`<soap:Fault><faultstring>${mock.faults.shift()}</faultstring></soap:Fault>`);
    let content = result(name === 'Login' ? 'InvalidCompanyID' : 'InvalidSessionToken');
    if (given('strCoID') === LOGIN.organization_id && (name === 'Login' || given('strSessionToken') === token))
      content = operations[name](given);
    response.setHeader('content-type', 'text/xml; charset=utf-8').write(
      `<?xml version="1.0" encoding="utf-8"?><soap:Envelope xmlns:soap="http://schemas.xmlsoap.org/soap/envelope/"><soap:Body>
      <${name}Response xmlns="${NAMESPACE}"><${name}Result>`,
    );
    for (const part of content) {
      if (typeof part === 'string') response.write(part);
      else await pipeline(part, response, { end: false });
    }
    response.end(`</${name}Result></${name}Response></soap:Body></soap:Envelope>`);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close().closeAllConnections());
  return Object.assign(mock, { url: `http://127.0.0.1:${server.address().port}/DownloadSvc/DownloadSvc.asmx` });
}
