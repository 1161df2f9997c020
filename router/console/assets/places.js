// The names of states, provinces and time zones.

import { ZONE } from './format.js';

const NAMES = {
  US: `AL Alabama,AK Alaska,AS American Samoa,AZ Arizona,AR Arkansas,CA California,CO Colorado,CT Connecticut,DE Delaware,
    DC District of Columbia,FL Florida,GA Georgia,GU Guam,HI Hawaii,ID Idaho,IL Illinois,IN Indiana,IA Iowa,KS Kansas,
    KY Kentucky,LA Louisiana,ME Maine,MD Maryland,MA Massachusetts,MI Michigan,MN Minnesota,MS Mississippi,MO Missouri,
    MT Montana,NE Nebraska,NV Nevada,NH New Hampshire,NJ New Jersey,NM New Mexico,NY New York,NC North Carolina,
    ND North Dakota,MP Northern Mariana Islands,OH Ohio,OK Oklahoma,OR Oregon,PA Pennsylvania,PR Puerto Rico,
    RI Rhode Island,SC South Carolina,SD South Dakota,TN Tennessee,TX Texas,VI US Virgin Islands,UT Utah,VT Vermont,
    VA Virginia,WA Washington,WV West Virginia,WI Wisconsin,WY Wyoming`,
  CA: `AB Alberta,BC British Columbia,MB Manitoba,NB New Brunswick,NL Newfoundland and Labrador,NT Northwest Territories,
    NS Nova Scotia,NU Nunavut,ON Ontario,PE Prince Edward Island,QC Quebec,SK Saskatchewan,YT Yukon`,
};

/** Names by ISO 3166-2 code, such as `US-NJ`. */
const REGIONS = new Map(
  Object.entries(NAMES).flatMap(([country, names]) =>
    names.split(/,\s*/).map((it) => /** @type {[string, string]} */ ([`${country}-${it.slice(0, 2)}`, it.slice(3)])),
  ),
);
const COUNTRIES = new Intl.DisplayNames('en-US', { type: 'region' });

/** The name of a country or a region. @param {string} code */
export const placeName = (code) => REGIONS.get(code) ?? (/^[A-Z]{2}$/.test(code) ? (COUNTRIES.of(code) ?? code) : code);

/** A state's code may lack its country. @param {string} code */
export const stateName = (code) => REGIONS.get(`US-${code.toUpperCase()}`) ?? placeName(code.toUpperCase());

/** @type {Choice[]} */
export const US_STATES = [...REGIONS].filter(([code]) => code.startsWith('US-'));

/** @type {Record<string, string>} */
const US_ZONES = {
  'America/New_York': 'Eastern',
  'America/Chicago': 'Central',
  'America/Denver': 'Mountain',
  'America/Phoenix': 'Arizona',
  'America/Los_Angeles': 'Pacific',
  'America/Anchorage': 'Alaska',
  'Pacific/Honolulu': 'Hawaii',
};

/** @param {string} zone */
export const zoneName = (zone) => US_ZONES[zone] ?? zone.replaceAll('_', ' ');

/** The US time zones first, then all others. @type {Choice[]} */
export const TIME_ZONES = [
  ...new Set([...Object.keys(US_ZONES), 'UTC', ZONE, ...Intl.supportedValuesOf('timeZone')]),
].map((zone) => [zone, zoneName(zone)]);

/** The choices of a required time zone, including `zone`. @param {string | undefined} zone @returns {Choice[]} */
export const zoneChoices = (zone) => [
  ['', 'Choose one'],
  // Browsers list some zones under an older name.
  ...(zone && !TIME_ZONES.some(([name]) => name === zone) ? [zone] : []),
  ...TIME_ZONES,
];

/** The states, as `US-TX`, that a finding says have their own DNC list and no registry. @param {Api.Finding} finding */
export const statesWithoutList = ({ code, params }) =>
  code === 'state_list_missing' ? /** @type {string[]} */ (params?.states ?? []).map((it) => `US-${it}`) : [];
