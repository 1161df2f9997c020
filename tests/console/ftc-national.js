// Downloads a list of the National DNC Registry's size from the FTC mock into `dnc server`. `make test-ftc` runs this.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';

import { day, until } from './support/cluster.js';
import { ftcMock, LOGIN } from './support/ftc.js';
import { Server, temporaryFolder } from './support/server.js';

const NUMBERS = 258_500_000;
/** Less than the list's text. It includes the node, which keeps the list in memory. */
const MAX_MIB = 2048;
const ZIP = `import shutil, sys, zipfile
with zipfile.ZipFile(sys.argv[1] + ".zip", "w", zipfile.ZIP_DEFLATED, compresslevel=1) as archive:
    with archive.open(sys.argv[1], "w", force_zip64=True) as member:
        shutil.copyfileobj(sys.stdin.buffer, member)`;

test('the national file is downloaded and imported in bounded memory', async (t) => {
  const [cwd, name] = [temporaryFolder(), `${day(1)}_Global_1B4E28BA.txt`];
  execFileSync('sh', ['-c', `"$DNC" generate --numbers ${NUMBERS} | python3 -c "$0" ${name}`, ZIP], { cwd });
  const path = join(cwd, `${name}.zip`);
  const ftc = await ftcMock(t, [{ area: 'Global', name: `${name}.zip`, path }]);
  const [server, started] = [await Server.launch(t, { behindProxy: true }), Date.now()];
  await server.api('PUT', '/dnc/registries/federal/ftc', { ...LOGIN, url: ftc.url, all_area_codes: true });
  const sync = await until(
    'the sync ends',
    async () => (await server.api('GET', '/dnc/registries/federal/syncs')).syncs[0],
  );
  const peakMib = readFileSync(`/proc/${server.child.pid}/status`, 'utf8').match(/VmHWM:\s*(\d+)/)[1] >> 10;
  t.diagnostic(`${statSync(path).size} bytes in ${(Date.now() - started) / 1000} s; peak memory ${peakMib} MiB`);
  assert.equal(sync.records_added, NUMBERS, sync.message);
  assert.ok(peakMib < MAX_MIB);
});
