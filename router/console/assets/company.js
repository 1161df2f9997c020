// The company's name and time zone, which reports and evidence files use, and its brands.

import { call } from './api.js';
import { ZONE } from './format.js';
import { zoneChoices } from './places.js';
import { may, session } from './session.js';
import { field, select } from './ui.js';

/** Proposes the viewer's time zone if the company has none. @param {Partial<Api.TenantSettings>} settings */
export const companyFields = ({ company_name: name, time_zone: zone = ZONE } = {}) => [
  field('Company name', 'company_name', { required: true, value: name, autocomplete: 'organization' }),
  select('Time zone', 'time_zone', zoneChoices(zone), { value: zone, required: true }),
];

/** @param {Fields} fields those of `companyFields` */
export const saveCompany = ({ company_name, time_zone }, more = {}) =>
  call('PATCH /api/v1/dnc/settings', { json: { company_name, time_zone, ...more }, seconds: 40 });

/** Whether the tenant has declared a brand, or has exemptions for one. Agents cannot tell. @param {AbortSignal} signal */
export async function usesBrands(signal) {
  if (!may('dnc:read') || (await call('GET /api/v1/dnc/settings', { signal })).brands.length) return true;
  if (!may('compliance:read')) return false;
  const { exemptions } = await call('GET /api/v1/dnc/exemptions', { query: { limit: 100 }, signal });
  return exemptions.some((it) => it.brand);
}

/** Nothing, unless the tenant uses brands. @type {(label: string, hint: string) => unknown} */
export const brandField = (label, hint) => (session.usesBrands ? field(label, 'brand', { hint }) : '');

/** Declares more brands. A name can have a comma. */
export const newBrandsField = () =>
  field('Add brands, separated by semicolons', 'brands', { hint: 'Harbor Solar; Acme Roofing' });

/** The setting for `saveCompany`. @param {Fields} fields */
export function newBrands({ brands }) {
  const names = brands.split(';').flatMap((name) => name.trim() || []);
  return names.length ? { add_brands: names } : {};
}
