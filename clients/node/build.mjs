// Generates src/openapi.ts and compiles dist/. npm runs this when it packs the package, or installs it from this directory.

import { execSync } from 'node:child_process';
import { createRequire } from 'node:module';

/** @param {string} command */
const run = (command) => execSync(command, { stdio: ['ignore', 2, 2] });

/** @param {string} name @returns {boolean} */
function isInstalled(name) {
  try {
    return Boolean(createRequire(import.meta.url).resolve(name));
  } catch {
    return false;
  }
}

// npm does not install the dependencies of a directory before it runs this script. The options override those of the outer npm.
if (
  !['typescript', 'openapi-typescript', '@types/node/package.json', 'undici', 'standardwebhooks'].every(isInstalled)
) {
  run('npm ci --include=dev --global=false --prefix=. --ignore-scripts --no-audit --no-fund');
}
run('openapi-typescript openapi.json --default-non-nullable false --output src/openapi.ts');
run('tsc');
