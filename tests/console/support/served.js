// The files that a router serves as its console.

import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

export const ROOT = fileURLToPath(new URL('../../../', import.meta.url));
export const FOLDER = join(ROOT, 'router/console/assets');

export const POLICY =
  "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; " +
  "base-uri 'none'; form-action 'self'; frame-ancestors 'none'; require-trusted-types-for 'script'; " +
  'trusted-types lit-html';

export const servedFiles = () =>
  readdirSync(FOLDER, { recursive: true })
    .map((name) => ({ name, path: join(FOLDER, name) }))
    .filter(({ path }) => statSync(path).isFile());
