// What must still be bought: state lists, a litigator list and line types.

import { call } from '../../api.js';
import { card, hint, html, link, shown, table } from '../../ui.js';
import { lastScrub, lineTypeEffect } from './last-scrub.js';
import stateLists from './states.js';

/** @type {(name: string, site: string) => unknown} */
const vendor = (name, site) => html`<a href="https://${site}" target="_blank" rel="noreferrer">${name}</a>`;

const PRODUCTS = [
  {
    name: 'Litigator list',
    types: ['litigation'],
    effect: 'Blocks people who are known to sue callers, even if they are on no DNC list. It unblocks nothing.',
    where:
      'Compliance vendors, such as Blacklist Alliance, DNC.com and TCPA Litigator List. Ask for a file: some sell only lookups.',
  },
  {
    name: 'Line types',
    types: ['wireless_blocks', 'ported_to_wireless', 'ported_to_landline'],
    effect:
      'Tells landlines from cell phones. Without all 3 files, every number counts as a cell phone, which may need consent.',
    where: [
      'The 2 files of ported numbers: ',
      vendor('iconectiv', 'marketers.numberportability.com'),
      '. Wireless blocks: a vendor of NPA-NXX (area code and exchange) data.',
    ],
  },
];

/** The parts that Get started shows too. @param {Page} page */
export function purchases(page) {
  const scrub = page.load(lastScrub);
  const coverage = page.load((signal) => call('GET /api/v1/dnc/coverage', { signal }));

  /** @param {Api.TenantCoverage} coverage */
  function others({ lists }) {
    const isLoaded = (/** @type {string} */ type) => lists.some((it) => it.type === type && it.state === 'current');
    const missing = PRODUCTS.filter(({ types }) => !types.every(isLoaded));
    return [
      table(
        'Other lists to buy',
        missing,
        {
          List: (it) => html`<b>${it.name}</b>`,
          'What it does': (it) => [it.effect, hint(it === PRODUCTS[1] && scrub.value && lineTypeEffect(scrub.value))],
          'Where to buy it': (it) => it.where,
        },
        html`<p>You have a litigator list and line types.</p>`,
      ),
      hint(missing.length && ['They are optional. ', link('Add a list that you have bought', '#/lists')]),
    ];
  }
  return { states: stateLists(page, scrub), others: () => card('Other lists to buy', shown(coverage, others)) };
}

/** @param {Page} page */
export default function buy(page) {
  const { states, others } = purchases(page);
  return () => [card('State DNC lists', states.view()), others()];
}
