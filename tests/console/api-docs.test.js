// The page at /api/v1/docs, on a server that requires a key.

import { test } from 'node:test';

import { launch, sees } from './support/browser.js';
import { Server } from './support/server.js';

test('the API page takes a key, and runs the example of an everyday operation', async (t) => {
  const [server, tab] = [await Server.launch(t), await launch()];
  t.after(() => tab.context().browser().close());
  await tab.goto(`${server.url}/api/v1/docs`);
  await tab.getByRole('link', { name: 'Authentication' }).click();
  await tab.getByPlaceholder('api-token').first().fill(server.adminKey);
  await tab.getByRole('button', { name: /^set$/i }).first().click();

  await tab.getByRole('link', { name: '1. Check a number' }).click();
  await tab.getByRole('button', { name: /^try$/i }).click();
  await sees(tab, '"+12015550123"');
  await sees(tab, '"unknown_not_covered"');
});
