// Where to buy each state's own DNC list, and which area codes a state's file covers.

import { call } from '../../api.js';
import { listed, some } from '../../format.js';
import { warningIf } from '../../notes.js';
import { hint, html, primary, row, table } from '../../ui.js';

/** @type {Record<string, [agency: string, site: string]>} */
const SELLERS = {
  'US-CO': ['Colorado No-Call', 'www.coloradonocall.com'],
  'US-FL': ['Florida Department of Agriculture and Consumer Services', 'www.fdacs.gov'],
  'US-IN': ['Indiana Attorney General', 'www.in.gov/attorneygeneral'],
  'US-LA': ['Louisiana Public Service Commission', 'lpsc.louisiana.gov'],
  'US-MA': ['Massachusetts Office of Consumer Affairs and Business Regulation', 'www.mass.gov'],
  'US-MO': ['Missouri Attorney General', 'ago.mo.gov'],
  'US-OK': ['Oklahoma Attorney General', 'oag.ok.gov'],
  'US-PA': ["Pennsylvania Attorney General, which names the list's administrator", 'www.attorneygeneral.gov'],
  'US-TN': ['Tennessee Public Utility Commission', 'www.tn.gov/tpuc'],
  'US-TX': ['Texas No Call', 'www.texasnocall.com'],
  'US-WY': ['Wyoming Attorney General, for the private list that state law names', 'ag.wyo.gov'],
};

/** @param {string} state such as `US-TX` */
export function sellerOf(state) {
  const [agency, site] = SELLERS[state] ?? [];
  return site ? html`<a href="https://${site}" target="_blank" rel="noreferrer">${agency}</a>` : '';
}

/** @typedef {{ counts: Api.Import['areas'], absent: string[], elsewhere: string[], isAsBefore: boolean }} AreaProposal */

/**
 * The state's area codes that a file has numbers in, those that it lacks, and its area codes from elsewhere.
 * @param {Api.Import} found a preview for all area codes @param {string} registry @param {AbortSignal} signal
 * @returns {Promise<AreaProposal>}
 */
export async function proposeAreas(found, registry, signal) {
  const { lists } = await call('GET /api/v1/dnc/coverage', { signal });
  const regions = lists.find((it) => it.registry === registry)?.regions ?? [];
  const own = regions.flatMap((it) => [...it.current, ...it.expired, ...it.missing]).sort();
  const counts = found.areas.filter((it) => it.after && own.includes(it.area ?? ''));
  const elsewhere = found.areas.flatMap(({ after, area }) => (after && area && !own.includes(area) ? area : []));
  const covered = regions.flatMap((it) => [...it.current, ...it.expired]);
  const isAsBefore = counts.length === covered.length && counts.every((it) => covered.includes(it.area ?? ''));
  return { counts, elsewhere, isAsBefore, absent: own.filter((area) => !counts.some((it) => it.area === area)) };
}

/** @param {AreaProposal} proposal @param {() => void} confirm */
export const areaQuestion = ({ counts, absent, elsewhere, isAsBefore }, confirm) => [
  warningIf(
    !isAsBefore || (absent.length && elsewhere.length),
    html`<b>Is this the state's complete list for ${some(counts.length, 'area code')}?</b>`,
    ' Numbers in them that the file lacks will count as not listed. If it is complete for only some, enter those in “Area codes covered”.',
  ),
  table('Area codes in the file', counts, {
    'Area code': (it) => it.area,
    'In the file': (it) => some(it.after, 'number'),
  }),
  absent.length && elsewhere.length
    ? [
        hint(
          `The file also has numbers from other states (${listed(elsewhere, 10)}), so it can only be loaded as the list for the whole state. ` +
            `It has none in ${listed(absent, 30)}, so it will be put on hold: activate it only if the state's list really has none there. ` +
            'Otherwise, get the complete file, or move the numbers from other states to your internal DNC list.',
        ),
        row(primary('It is the list for the whole state', confirm)),
      ]
    : [
        absent.length ? hint(`The file has no numbers in ${listed(absent, 30)}, so it will not cover them.`) : '',
        row(primary('Confirm these area codes', confirm)),
      ],
];
