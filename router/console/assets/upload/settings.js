// The settings of a whole file. Each is shown only where it can change how the file is read.

import { TIME_ZONES } from '../places.js';
import { hint } from '../ui.js';
import { BASES } from '../words.js';
import { formatsOf } from './choices.js';
import { checkbox, menu, textBox } from './controls.js';

const DATE_ORDERS = [
  ['', 'Detect'],
  ['month-first', 'Month first'],
  ['day-first', 'Day first'],
  ['unix', 'Unix time'],
];
const PATTERN = '%d.%m.%Y %H:%M';

/** @param {Reader} reader @returns {Fields} */
const valuesOf = ({ inspection, choices }) => ({ ...formatsOf(inspection?.layout), ...choices.settings });

/** Whether the file is not read with the defaults. The order of dates is in every layout. @param {Reader} reader */
export function hasSettings(reader) {
  const { sheet, header_row, dial_prefix, default_country, ground } = valuesOf(reader);
  const { time_format, time_zone } = reader.choices.settings;
  return [sheet, header_row, dial_prefix, default_country, ground, time_format, !reader.lacksZone && time_zone].some(
    Boolean,
  );
}

/** @param {Reader} reader @param {string} none */
const zoneMenu = (reader, none) =>
  menu('Time zone', /** @type {string[][]} */ ([['', none], ...TIME_ZONES]), valuesOf(reader).time_zone, (it) =>
    reader.set('time_zone', it),
  );

/** The settings that are not folded, because they need a look. @param {Reader} reader */
export function openSettings(reader) {
  const applies = Boolean(reader.choices.settings.apply_do_not_call);
  return [
    reader.lacksZone && [
      zoneMenu(reader, 'Choose one'),
      hint('The times in this file have no time zone. A wrong one moves them by hours.'),
    ],
    // A saved layout has already decided every column.
    reader.kind === 'leads' &&
      reader.inspection &&
      (applies || !(reader.isPlainList || reader.layoutName)) &&
      checkbox('Also apply opt-in, consent and status columns', applies, () =>
        reader.set('apply_do_not_call', applies ? '' : 'true'),
      ),
  ].filter(Boolean);
}

/** @param {Reader} reader */
export function settings(reader) {
  const { kind, inspection } = reader;
  const { layout, sheets = [] } = inspection ?? {};
  const values = valuesOf(reader);
  /** @param {string} name @returns {[string, (value: string) => void]} */
  const bound = (name) => [values[name] ?? '', (value) => reader.set(name, value)];

  const has = (/** @type {RegExp} */ field) => layout?.columns.some((it) => field.test(it.field));
  const hasDates =
    kind !== 'list' &&
    (kind === 'calls' || has(/(date|_at|_on|_asked|since)$/) || values.time_format || values.time_zone);
  const isPattern = !DATE_ORDERS.some(([it]) => it === values.time_format);
  const orders = [...DATE_ORDERS, [isPattern ? values.time_format : PATTERN, 'Another pattern']];
  return [
    !inspection && textBox('Sheet', 'all', ...bound('sheet')),
    inspection &&
      (sheets.length > 1 || values.sheet) &&
      menu('Sheet', [['', 'All sheets'], ...sheets.map((it) => [it, it])], ...bound('sheet')),
    textBox('Header row', layout?.header_row ? `${layout.header_row} (0 for none)` : 'none', ...bound('header_row')),
    (has(/^since$/) || values.ground) &&
      menu('Basis of the dates', [['', 'As the columns say'], ...Object.entries(BASES)], ...bound('ground')),
    hasDates && menu('Date order', orders, ...bound('time_format')),
    isPattern && textBox('Date pattern', PATTERN, ...bound('time_format')),
    hasDates && !reader.lacksZone && zoneMenu(reader, 'As the file says'),
    kind !== 'list' && textBox('Dial prefix', 'none', ...bound('dial_prefix')),
    textBox('Default country code', kind === 'list' ? 'as the list' : '1', ...bound('default_country')),
  ].map((it) => it || '');
}
