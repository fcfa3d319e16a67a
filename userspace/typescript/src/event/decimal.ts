// Converts between decimal values and the scaled integers of event.proto. Nothing is ever rounded.
import { DataError } from '../errors.js';
import { type Int64, toBigInt, toInt64 } from '../protobuf.js';
import { invalid } from './values.js';

export const SCALE_MAX = 18;
const READ_SCALE_MAX = 1000; // only a damaged event exceeds SCALE_MAX, and its text could fill the memory
const DOUBLE_DIGITS = 15; // a double preserves every decimal with this many significant digits
const DOUBLE_UNITS_LIMIT = 10 ** DOUBLE_DIGITS;
const SYNTAX = /^([+-]?)(?=\.?\d)(\d{0,100})(?:\.(\d{0,100}))?(?:e([+-]?\d{1,3}))?$/i;
const CHAR_ZERO = 48;
const CHAR_POINT = 46;

/** The value `units / 10 ** scale` of a field, at the smallest possible scale. */
export interface Decimal {
  field: string;
  units: number | bigint;
  scale: number;
}

export function parseDecimal(value: unknown, field: string): Decimal {
  if (typeof value === 'string') return parseShort(value, field) ?? parseLong(value, field);
  if (typeof value === 'bigint') return { field, units: value, scale: 0 };
  if (typeof value === 'number' && Number.isFinite(value)) return parseNumber(value, field);
  throw invalid(field, value, 'decimal text, a finite number or a bigint');
}

/** Finds the short decimal whose nearest double is this number. Both operands of the division are exact. */
function parseNumber(value: number, field: string): Decimal {
  if (Number.isSafeInteger(value)) return { field, units: value, scale: 0 };
  for (let scale = 1, factor = 10; scale <= SCALE_MAX; scale++, factor *= 10) {
    const units = Math.round(value * factor);
    if (Math.abs(units) < DOUBLE_UNITS_LIMIT && units / factor === value) return { field, units, scale };
  }
  throw new DataError(`${field}: the number ${value} has too many digits to be exact; ` +
    'pass decimal text, for example from toFixed()');
}

/** The fast path, for a few digits with an optional point. Returns undefined for any other text. */
function parseShort(text: string, field: string): Decimal | undefined {
  if (text.length === 0 || text.length > DOUBLE_DIGITS) return undefined;
  let units = 0;
  let point = -1;
  for (let i = 0; i < text.length; i++) {
    const char = text.charCodeAt(i);
    if (char >= CHAR_ZERO && char <= CHAR_ZERO + 9) units = units * 10 + (char - CHAR_ZERO);
    else if (char === CHAR_POINT && point < 0 && i > 0) point = i;
    else return undefined;
  }
  let scale = point < 0 ? 0 : text.length - 1 - point;
  for (; scale > 0 && units % 10 === 0; scale--) units /= 10;
  return { field, units, scale };
}

function parseLong(text: string, field: string): Decimal {
  const match = SYNTAX.exec(text);
  if (!match) throw invalid(field, text, 'a decimal number');
  const [, sign, whole, fraction = '', exponent = '0'] = match;
  let units = BigInt(`${sign}${whole}${fraction}`);
  let scale = fraction.length - Number(exponent);
  for (; scale < 0; scale++) units *= 10n;
  for (; scale > 0 && units % 10n === 0n; scale--) units /= 10n;
  if (scale > SCALE_MAX) throw new DataError(`${field}: ${text} has more than ${SCALE_MAX} decimals`);
  return { field, units, scale };
}

/** All prices of an event share one scale, and so do all sizes. */
export function commonScale(decimals: readonly Decimal[]): number {
  return decimals.reduce((scale, decimal) => Math.max(scale, decimal.scale), 0);
}

export function priceUnits(price: Decimal, scale: number): Int64 {
  return unitsAt(price, scale);
}

/** The field is unsigned, but a node refuses a size from 2^63 on. */
export function sizeUnits(size: Decimal, scale: number): Int64 {
  if (size.units < 0) throw new DataError(`${size.field} must not be negative`);
  return unitsAt(size, scale);
}

function unitsAt(decimal: Decimal, scale: number): Int64 {
  if (typeof decimal.units === 'number') {
    let small = decimal.units;
    for (let i = decimal.scale; i < scale; i++) small *= 10;
    if (Number.isSafeInteger(small)) return small;
  }
  const units = BigInt(decimal.units) * 10n ** BigInt(scale - decimal.scale);
  if (BigInt.asIntN(64, units) !== units) {
    throw new DataError(`${decimal.field} does not fit into 63 bits with ${scale} decimals`);
  }
  return toInt64(units);
}

/** Returns the shortest text without an exponent. */
export function formatDecimal(units: Int64 | null | undefined, scale: number | null | undefined): string {
  const value = toBigInt(units);
  if (!scale) return String(value);
  if (scale > READ_SCALE_MAX) throw new Error(`an event has the scale ${scale}`);
  const digits = String(value < 0n ? -value : value).padStart(scale + 1, '0');
  const fraction = digits.slice(-scale).replace(/0+$/, '');
  return `${value < 0n ? '-' : ''}${digits.slice(0, -scale)}${fraction && '.'}${fraction}`;
}

/** Gives the same text as `formatDecimal` for a safe integer, without the cost of a bigint. */
export function formatSmallDecimal(units: number, scale: number): string {
  if (units < 0) return `-${formatSmallDecimal(-units, scale)}`;
  for (; scale > 0 && units % 10 === 0; scale--) units /= 10;
  if (scale === 0) return String(units);
  const digits = String(units).padStart(scale + 1, '0');
  return `${digits.slice(0, -scale)}.${digits.slice(-scale)}`;
}
