// Serializes an event, and fixes its id and time. Limits and ranges are left to the node, which names its reason.
import { hash, randomUUID } from 'node:crypto';
import { Reader } from 'protobufjs/minimal.js';
import { DataError } from '../errors.js';
import { pb } from '../protobuf.js';
import { barMessage, bookMessage, customMessage, quoteMessage, tradeMessage } from './details.js';
import { checkEventFields } from './fields.js';
import { eventBytes, type SlabWriter, type Span } from './slab.js';
import type { EventInput } from './types.js';
import * as values from './values.js';

/** The names of the user's own types, by number. */
export type TypeNames = ReadonlyMap<number, string>;

export interface Encoded {
  id: string;
  span: Span;
  /** The name of the event's type, if it is a user's. `setType` gives it the number that a connection has. */
  ownType: string | undefined;
}

/** For a sender that has no connection, and so never learns a name. */
export const NO_TYPE_NAMES: TypeNames = new Map();

const ID_TAG = 3 << 3 | 2;

/** The types whose detail may be missing if `extra` has the whole event. */
export const MARKET_TYPES: TypeNames = new Map([
  [pb.EventType.TRADE, 'trade'], [pb.EventType.QUOTE, 'quote'], [pb.EventType.ORDERBOOK, 'orderbook'],
]);

/** Throws a DataError for an invalid event. The result shares no memory with the event. */
export function encodeEvent(event: EventInput | Uint8Array, typeNames: TypeNames, slabs: SlabWriter): Encoded {
  if (ArrayBuffer.isView(event)) {
    const id = writeSerialized(values.bytes(event, 'a serialized event'), slabs);
    return { id, span: slabs.end(), ownType: undefined };
  }
  checkEventFields(event);
  const type = typeNumber(event, typeNames);
  const ownType = event.type === 'custom' && Number(event.typeName) !== type ? event.typeName : undefined;
  return { id: writeObject(event, type, slabs), span: slabs.end(), ownType };
}

/** Returns false if no type has this name. The type is an event's first field, and its number takes one byte. */
export function setType(event: Span, name: string, typeNames: TypeNames): boolean {
  const type = findType(typeNames, name);
  eventBytes(event)[1] = type ?? pb.EventType.OTHER;
  return type !== undefined;
}

export function hasOwnType(event: Span): boolean {
  return eventBytes(event)[1] !== pb.EventType.OTHER;
}

/** Returns the id. All checks come before the first write. */
function writeObject(event: EventInput, type: number, slabs: SlabWriter): string {
  const message = eventMessage(event, type);
  const mayRecur = event.timestamp == null || !(message.trade?.tradeId || message.trade?.cancels);
  const given = event.id ?? (mayRecur ? randomUUID() : makeId(pb.Event.encode(message).finish()));
  const id = typeof given === 'string' ? given : values.formatId(values.bytes(given, 'id'));
  if (id === '') throw new DataError('id is empty; leave it out to get a random id');
  const parsedId = values.parseId(id);
  // The generated code takes an id only as bytes, which would cost an allocation.
  const writer = pb.Event.encode(message, slabs.begin()).uint32(ID_TAG);
  if (typeof parsedId === 'string') writer.string(parsedId);
  else writer.bytes(parsedId);
  return id;
}

/** A trade with a trade id gets the same id whenever it is sent. Other events may be equal by chance. */
function makeId(event: Uint8Array): string {
  try {
    const { trade } = pb.Event.decode(event);
    const ids = [trade?.tradeId, trade?.cancels?.map((id) => Buffer.from(id)).join('')];
    if (ids.some((id) => id && id !== '0')) return hash('sha256', event, 'hex').slice(0, 32);
  } catch {
    // A node refuses a malformed event, and gives the reason.
  }
  return randomUUID();
}

function eventMessage(event: EventInput, type: number): pb.IEvent {
  return {
    type,
    source: values.text(event.source, 'source'),
    timestampNs: values.time(event.timestamp, 'timestamp') ?? values.now(),
    symbol: values.text(event.symbol, 'symbol'),
    trade: event.type === 'trade' || event.type === 'cancel' ? tradeMessage(event) : undefined,
    quote: event.type === 'quote' ? quoteMessage(event) : undefined,
    orderbook: event.type === 'orderbook' ? bookMessage(event) : undefined,
    custom: event.type === 'custom' ? customMessage(event) : undefined,
    bar: event.type === 'bar' ? pb.Bar.encode(barMessage(event)).finish() : undefined,
    attributes: values.attributes(event.attributes),
    traceparent: values.parseTraceparent(event.traceparent),
    extra: encodeExtra(event, type),
  };
}

function typeNumber(event: EventInput, typeNames: TypeNames): number {
  switch (event.type) {
    case 'trade':
    case 'cancel': return pb.EventType.TRADE;
    case 'quote': return pb.EventType.QUOTE;
    case 'orderbook': return pb.EventType.ORDERBOOK;
    case 'bar': return pb.EventType.BAR;
    case 'other': return findType(MARKET_TYPES, event.typeName) ?? pb.EventType.OTHER;
    case 'custom': {
      const type = findType(typeNames, event.typeName) ?? Number(event.typeName);
      if (Number.isInteger(type) && type >= 64 && type <= 127) return type;
      // The type may have been named after the connect, so a placeholder waits for `setType`.
      if (typeNames !== NO_TYPE_NAMES && Number.isNaN(type) && typeof event.typeName === 'string') {
        return pb.EventType.OTHER;
      }
      throw values.invalid('typeName', event.typeName, "'64' to '127', or over TCP the name of your type");
    }
  }
}

function findType(typeNames: TypeNames, wanted: string): number | undefined {
  for (const [type, name] of typeNames) if (name === wanted) return type;
  return undefined;
}

function encodeExtra(event: EventInput, type: number): Uint8Array | undefined {
  const isOther = event.type === 'other';
  const json = values.json(event.extra, 'extra');
  const envelope = values.json(event.envelope, 'envelope');
  const isWhole = values.flag(event.extraIsWhole, 'extraIsWhole') || isOther;
  const timestampAssigned = values.flag(event.timestampAssigned, 'timestampAssigned');
  if (json !== undefined || envelope !== undefined || isWhole) {
    // A node takes text that does not begin like JSON for the producer's own data, and would hide it from readers.
    if (!json || !/^[ \t\r\n]*\{/.test(json)) throw new DataError('extra must be a JSON object');
  } else if (!timestampAssigned) {
    return undefined;
  }
  const name = isOther && type === pb.EventType.OTHER ? values.requiredText(event.typeName, 'typeName') : undefined;
  return pb.Extra.encode({ json: json?.trimStart(), envelope, isWhole, timestampAssigned, type: name }).finish();
}

/** Returns the id, which it makes if the event has none. */
function writeSerialized(event: Uint8Array, slabs: SlabWriter): string {
  const writer = slabs.begin();
  const field = findId(event);
  if (!field || field.id !== '') {
    writer.raw(event);
    return field?.id ?? '';
  }
  // The new id replaces an empty field, because a node refuses a field that occurs twice.
  const id = makeId(event);
  writer.raw(event.subarray(0, field.start)).uint32(ID_TAG).string(id).raw(event.subarray(field.end));
  return id;
}

/** An absent id counts as an empty field at the end. Returns undefined for a malformed event, which a node refuses. */
function findId(event: Uint8Array): { id: string; start: number; end: number } | undefined {
  try {
    const reader = new Reader(event);
    while (reader.pos < reader.len) {
      const start = reader.pos;
      const tag = reader.uint32();
      if (tag === ID_TAG) return { id: values.formatId(reader.bytes()), start, end: reader.pos };
      reader.skipType(tag & 7);
    }
    return { id: '', start: event.length, end: event.length };
  } catch {
    return undefined;
  }
}
