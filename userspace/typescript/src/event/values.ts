// Checks and converts an event's values other than decimals. protobufjs itself would coerce or truncate a wrong value.
// An optional field may be undefined or null.
import { isUtf8 } from 'node:buffer';
import { inspect, types } from 'node:util';
import { DataError, messageOf } from '../errors.js';
import { isRecord } from '../options.js';
import { asBuffer, type Int64, toInt64 } from '../protobuf.js';

export const ID_PREFIX = /^(hex|base64|text):/;
/** The names of enum values, by number. */
export const SIDES = [undefined, 'buy', 'sell'] as const;
export const SESSIONS = [undefined, 'closed', 'pre_market', 'regular', 'post_market'] as const;
const TRACEPARENT = /^00-([\da-f]{32})-([\da-f]{16})-([\da-f]{2})$/;

export function invalid(field: string, value: unknown, expected: string): DataError {
  const shown = inspect(value, { depth: 0, maxStringLength: 60, maxArrayLength: 4, breakLength: Infinity });
  return new DataError(`${field} must be ${expected}, but is ${shown}`);
}

/** Rejects a misspelt field, whose value would otherwise be lost. */
export function checkFields(object: object, known: ReadonlySet<string>, kind: string): void {
  for (const field in object) {
    if (!known.has(field)) {
      throw new DataError(`unknown field '${field}' in this ${kind}; put your own data into 'attributes' or 'extra'`);
    }
  }
}

export function requiredText(value: unknown, field: string): string {
  if (typeof value !== 'string') throw invalid(field, value, 'a string');
  if (!value.isWellFormed()) throw new DataError(`${field} has a lone surrogate, which UTF-8 cannot represent`);
  return value;
}

export function text(value: unknown, field: string): string | undefined {
  return value == null ? undefined : requiredText(value, field);
}

export function bytes(value: unknown, field: string): Uint8Array {
  if (typeof value === 'string') return Buffer.from(requiredText(value, field));
  if (!types.isUint8Array(value)) throw invalid(field, value, 'a string or a Uint8Array');
  return value;
}

export function flag(value: unknown, field: string): boolean {
  if (value != null && typeof value !== 'boolean') throw invalid(field, value, 'true or false');
  return value === true;
}

export function uint32(value: unknown, field: string): number | undefined {
  if (value == null) return undefined;
  if (typeof value !== 'number' || value >>> 0 !== value) throw invalid(field, value, 'an unsigned 32-bit integer');
  return value;
}

export function uint64(value: unknown, field: string): Int64 | undefined {
  if (value == null) return undefined;
  if (typeof value === 'number' && Number.isSafeInteger(value) && value >= 0) return value;
  if (typeof value === 'bigint' && BigInt.asUintN(64, value) === value) return toInt64(value);
  throw invalid(field, value, 'an unsigned 64-bit bigint, or an integer from 0 to 2^53 - 1');
}

/** A `number` is no time: its unit is unclear, and it cannot hold today's nanoseconds. 0 is read as missing. */
export function time(value: unknown, field: string): Int64 | undefined {
  if (value == null) return undefined;
  const isDate = typeof value === 'object' && types.isDate(value) && value.getTime() > 0;
  const ns = isDate ? BigInt(value.getTime()) * 1_000_000n : value;
  if (typeof ns === 'bigint' && ns > 0n && BigInt.asUintN(64, ns) === ns) return toInt64(ns);
  throw invalid(field, value, 'a bigint of nanoseconds or a Date, after the start of 1970 and before 2554');
}

let lastNow: { ms: number; ns: Int64 } = { ms: 0, ns: 0 };

/** The current time. Events of the same millisecond share one conversion. */
export function now(): Int64 {
  const ms = Date.now();
  if (ms !== lastNow.ms) lastNow = { ms, ns: toInt64(BigInt(ms) * 1_000_000n) };
  return lastNow.ns;
}

export function attributes(value: unknown): Record<string, string> | undefined {
  if (value == null) return undefined;
  if (!isRecord(value)) throw invalid('attributes', value, 'an object of strings');
  for (const [key, item] of Object.entries(value)) {
    requiredText(key, 'the name of an attribute');
    requiredText(item, `attributes.${key}`);
  }
  return value as Record<string, string>;
}

/** With `omitsUndefined`, an undefined property counts as absent. Otherwise, it is an error. */
export function json(value: unknown, field: string, omitsUndefined = true): string | undefined {
  if (value == null || typeof value === 'string') return text(value, field);
  try {
    return JSON.stringify(value, function check(this: Record<string, unknown>, key, item: unknown) {
      const isLost = item === undefined
        ? !omitsUndefined || Array.isArray(this)
        : !survivesJson(item) || (item === null && types.isDate(this[key])); // an invalid Date turns into null
      if (!isLost) return item;
      const expected = typeof item === 'bigint' ? 'a number instead of a bigint' : 'a value that JSON preserves';
      throw invalid(Array.isArray(this) ? 'an item of an array' : key || 'the value', this[key], expected);
    });
  } catch (cause) {
    throw new DataError(`${field}: ${messageOf(cause)}; you can also pass JSON text`, { cause });
  }
}

function survivesJson(value: unknown): boolean {
  if (typeof value === 'number') return Math.abs(value) <= Number.MAX_SAFE_INTEGER;
  if (typeof value === 'string') return value.isWellFormed();
  return value == null || typeof value === 'boolean' || Array.isArray(value) || isRecord(value);
}

export function parseTraceparent(value: unknown): Uint8Array | undefined {
  if (value == null) return undefined;
  const match = TRACEPARENT.exec(requiredText(value, 'traceparent'));
  if (!match) throw invalid('traceparent', value, 'a W3C traceparent of version 00');
  return Buffer.from(match.slice(1).join(''), 'hex');
}

export function formatTraceparent(value: Uint8Array): string {
  const hex = asBuffer(value).toString('hex');
  return `00-${hex.slice(0, 32)}-${hex.slice(32, 48)}-${hex.slice(48)}`;
}

/** Reads an id as the HTTP API and the Python package do, so that the same text is the same id everywhere. */
export function parseId(id: string): string | Uint8Array {
  const encoding = id.includes(':') && ID_PREFIX.exec(id)?.[1] as 'hex' | 'base64' | 'text' | undefined;
  if (!encoding) return requiredText(id, 'id');
  const rest = id.slice(encoding.length + 1);
  if (rest === '') throw invalid('id', id, 'more than a prefix');
  if (encoding === 'text') return requiredText(rest, 'id');
  const decoded = Buffer.from(rest, encoding); // skips invalid characters, so the result needs a check
  if (decoded.toString(encoding) !== (encoding === 'hex' ? rest.toLowerCase() : rest)) {
    throw invalid('id', id, `valid ${encoding}`);
  }
  return decoded;
}

export function formatId(id: Uint8Array): string {
  const buffer = asBuffer(id);
  const plain = buffer.toString();
  return isUtf8(buffer) && !ID_PREFIX.test(plain) && !/\p{Cc}/u.test(plain) ? plain : `hex:${buffer.toString('hex')}`;
}
