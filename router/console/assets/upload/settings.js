// The settings of a whole file. Each is shown only where it can change how the file is read.

import { TIME_ZONES } from '../places.js';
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

/** @param {Reader} reader */
export function settings(reader) {
  const { kind, inspection, choices } = reader;
  const { layout, sheets = [] } = inspection ?? {};
  const values = { ...formatsOf(layout), ...choices.settings };
  /** @param {string} name @returns {[string, (value: string) => void]} */
  const bound = (name) => [values[name] ?? '', (value) => reader.set(name, value)];

  const has = (/** @type {RegExp} */ field) => layout?.columns.some((it) => field.test(it.field));
  const hasDates = kind === 'calls' || has(/(date|_at|_on|_asked|since)$/) || values.time_format || values.time_zone;
  const isPattern = !DATE_ORDERS.some(([it]) => it === values.time_format);
  const orders = [...DATE_ORDERS, [isPattern ? values.time_format : PATTERN, 'Another pattern']];
  // There is no default: a wrong time zone would move every call by hours.
  const zones = /** @type {string[][]} */ ([['', 'As the file says'], ...TIME_ZONES]);
  const applies = Boolean(values.apply_do_not_call);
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
    hasDates && menu('Time zone', zones, ...bound('time_zone')),
    textBox('Dial prefix', 'none', ...bound('dial_prefix')),
    textBox('Default country code', '1', ...bound('default_country')),
    // A saved layout has already decided every column.
    kind === 'leads' &&
      (applies || !(reader.isPlainList || reader.layoutName)) &&
      checkbox('Also apply opt-in, consent and status columns', applies, () =>
        reader.set('apply_do_not_call', applies ? '' : 'true'),
      ),
  ].map((it) => it || '');
}
