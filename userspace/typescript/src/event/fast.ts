// Decodes usual trades, quotes and order books in one pass, without protobufjs's intermediate objects.
//
// An event is usual if its fields are known and in order, its varints fit into 53 bits, and it amends no trade.
// The result equals that of `decodeGeneral`, which also reports all errors;
// tests/clients/typescript/decode.test.mjs compares the two. The field numbers are those of event.proto.
import { pb } from '../protobuf.js';
import { Cursor } from './cursor.js';
import { formatSmallDecimal, SCALE_MAX } from './decimal.js';
import { readExtra } from './extra.js';
import { formatPosition } from './position.js';
import type { OrderBook, Quote, ReceivedEvent, ReceivedFields, Trade } from './types.js';
import { formatId, formatTraceparent, ID_PREFIX, SESSIONS, SIDES } from './values.js';

const UINT32_MAX = 2 ** 32 - 1;

/** Returns undefined if the event is not usual. The result takes `bytes`. */
export function decodeFast(bytes: Buffer, epoch: number): ReceivedEvent | undefined {
  const cursor = new Cursor(bytes);
  if (cursor.unsigned(1) > pb.EventType.ORDERBOOK) return undefined;
  const source = cursor.text(2);
  let id = readId(cursor);
  const timestamp = cursor.fixed64(4);
  const symbol = cursor.text(5);
  const detail = cursor.has(6) ? readTrade(cursor) : cursor.has(7) ? readQuote(cursor) : readBook(cursor);
  const attributes = readAttributes(cursor);
  const traceparent = cursor.bytes(11);
  const extraBytes = cursor.bytes(12);
  id ||= readId(cursor); // this package's producer writes the id last

  const end = cursor.enter(15);
  const ingestionId = cursor.text(1);
  const receiveTime = cursor.fixed64(2);
  const node = cursor.unsigned(3, UINT32_MAX);
  const region = cursor.unsigned(4, UINT32_MAX);
  const session = SESSIONS[cursor.unsigned(5, UINT32_MAX)];
  const recordTime = cursor.fixed64(6);
  const idAssigned = cursor.unsigned(7, 1) === 1;
  const risk = readRisk(cursor);
  cursor.leave(end);
  cursor.leave(end); // the event itself
  if (!cursor.isUsual || !ingestionId) return undefined;

  const extra = readExtra(extraBytes);
  return Object.assign({
    type: detail.type, source, id, timestamp, symbol, attributes,
    traceparent: traceparent && formatTraceparent(traceparent),
    extra: extra?.json || undefined, extraIsWhole: extra?.isWhole || undefined,
    envelope: extra?.envelope || undefined, timestampAssigned: extra?.timestampAssigned || undefined,
    ingestionId, position: formatPosition(ingestionId, epoch), receiveTime, recordTime, node, region, session,
    idAssigned, risk, bytes,
  }, detail);
}

function readId(cursor: Cursor): string {
  let isPlain = true;
  const id = cursor.text(3, (bytes) => {
    isPlain = false;
    return formatId(bytes);
  });
  return isPlain && ID_PREFIX.test(id) ? formatId(Buffer.from(id)) : id;
}

function readAttributes(cursor: Cursor): ReceivedFields['attributes'] {
  const attributes: Record<string, string> = {};
  while (cursor.has(10)) {
    const end = cursor.enter(10);
    const key = cursor.text(1);
    cursor.isUsual &&= key !== '__proto__'; // an assignment would lose it
    attributes[key] = cursor.text(2);
    cursor.leave(end);
  }
  return attributes;
}

function readRisk(cursor: Cursor): number | undefined {
  if (!cursor.has(8)) return undefined;
  const end = cursor.enter(8);
  const score = cursor.unsigned(1, UINT32_MAX);
  cursor.leave(end);
  return score;
}

function readSequence(cursor: Cursor, field: number): bigint | undefined {
  const sequence = cursor.unsigned(field);
  return sequence > 0 ? BigInt(sequence) : undefined;
}

function readTrade(cursor: Cursor): Trade {
  const end = cursor.enter(6);
  const price = formatSmallDecimal(cursor.signed(1), cursor.unsigned(2, SCALE_MAX));
  const size = formatSmallDecimal(cursor.unsigned(3), cursor.unsigned(4, SCALE_MAX));
  const venue = cursor.text(5) || undefined;
  const conditions = cursor.text(6) || undefined;
  const sequence = readSequence(cursor, 7);
  const tradeId = cursor.text(8) || undefined;
  const aggressor = SIDES[cursor.unsigned(9, UINT32_MAX)];
  const currency = cursor.text(10) || undefined;
  const venueTimestamp = cursor.fixed64(11) || undefined;
  cursor.leave(end);
  return { type: 'trade', price, size, venue, conditions, tradeId, aggressor, currency, sequence, venueTimestamp };
}

function readQuote(cursor: Cursor): Quote {
  const end = cursor.enter(7);
  const bidPrice = cursor.signed(1);
  const bidSize = cursor.unsigned(2);
  const askPrice = cursor.signed(3);
  const askSize = cursor.unsigned(4);
  const priceScale = cursor.unsigned(5, SCALE_MAX);
  const sizeScale = cursor.unsigned(6, SCALE_MAX);
  const bidVenue = cursor.text(7) || undefined;
  const askVenue = cursor.text(8) || undefined;
  const conditions = cursor.text(9) || undefined;
  const sequence = readSequence(cursor, 10);
  const currency = cursor.text(11) || undefined;
  const venueTimestamp = cursor.fixed64(12) || undefined;
  cursor.leave(end);
  const hasBid = bidPrice !== 0 || bidSize !== 0;
  const hasAsk = askPrice !== 0 || askSize !== 0;
  return {
    type: 'quote',
    bidPrice: hasBid ? formatSmallDecimal(bidPrice, priceScale) : undefined,
    bidSize: hasBid ? formatSmallDecimal(bidSize, sizeScale) : undefined,
    bidVenue,
    askPrice: hasAsk ? formatSmallDecimal(askPrice, priceScale) : undefined,
    askSize: hasAsk ? formatSmallDecimal(askSize, sizeScale) : undefined,
    askVenue, conditions, currency, sequence, venueTimestamp,
  };
}

/** A level in units, because the scales come after the levels. */
interface Units {
  price: number;
  size: number;
  orders: number;
}

function readLevels(cursor: Cursor, field: number): Units[] {
  const levels: Units[] = [];
  while (cursor.has(field)) {
    const end = cursor.enter(field);
    levels.push({ price: cursor.signed(1), size: cursor.unsigned(2), orders: cursor.unsigned(3, UINT32_MAX) });
    cursor.leave(end);
  }
  return levels;
}

function readBook(cursor: Cursor): OrderBook {
  const end = cursor.enter(8);
  const bids = readLevels(cursor, 1);
  const asks = readLevels(cursor, 2);
  const priceScale = cursor.unsigned(3, SCALE_MAX);
  const sizeScale = cursor.unsigned(4, SCALE_MAX);
  const venue = cursor.text(5) || undefined;
  const sequence = readSequence(cursor, 6);
  const isSnapshot = cursor.unsigned(7, 1) === 1;
  const currency = cursor.text(8) || undefined;
  const venueTimestamp = cursor.fixed64(9) || undefined;
  cursor.leave(end);
  const format = ({ price, size, orders }: Units) => ({
    price: formatSmallDecimal(price, priceScale),
    size: formatSmallDecimal(size, sizeScale),
    orders: orders || undefined,
  });
  return {
    type: 'orderbook', bids: bids.map(format), asks: asks.map(format), isSnapshot, venue, currency, sequence,
    venueTimestamp,
  };
}
