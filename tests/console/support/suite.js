// What the tests of one file share: a cluster and a browser.

import { after, before, test } from 'node:test';

import { launch, visit } from './browser.js';
import { Cluster } from './cluster.js';

/** `prepare` fills the cluster, and `options` are those of `Cluster.dev`. If it gives a router, the console is opened there. */
export function suite(prepare, options) {
  const shared = {};
  before(async () => {
    shared.cluster = await Cluster.dev(options);
    shared.tab = await launch();
    shared.router = (await prepare(shared.cluster)) ?? shared.cluster;
  });
  after(() => Promise.all([shared.tab?.context().browser().close(), shared.cluster?.stop()]));

  /** A test with a tab at this address of the console. The options are those of `visit`. */
  shared.test = (name, hash, work, expected = {}) =>
    test(name, () => visit(shared.tab, `${shared.router.url}/${hash}`, expected, (tab) => work(tab, shared.cluster)));
  return shared;
}
