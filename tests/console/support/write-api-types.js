import { writeFileSync } from 'node:fs';

import { declarations } from './api-types.js';
import { Cluster } from './cluster.js';

const cluster = await Cluster.dev();
try {
  writeFileSync(new URL('../types/api.d.ts', import.meta.url), declarations(await cluster.api('GET', '/openapi.json')));
} finally {
  await cluster.stop();
}
