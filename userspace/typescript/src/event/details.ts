// Converts the fields that depend on an event's type into protobuf messages.
import { isRecord } from '../options.js';
import { pb } from '../protobuf.js';
import { commonScale, parseDecimal, priceUnits, sizeUnits } from './decimal.js';
import type { Bar, BodyInput, Cancel, Custom, InputValues, Level, OrderBook, Quote, Trade } from './types.js';
import { bytes, checkFields, flag, invalid, text, time, uint32, uint64 } from './values.js';

const LEVEL_FIELDS = new Set<keyof Level>(['price', 'size', 'orders']);

export function tradeMessage(trade: Trade<InputValues> | Cancel<InputValues>): pb.ITrade {
  const isCancel = trade.type === 'cancel';
  const price = parseDecimal(isCancel ? trade.price ?? 0 : trade.price, 'price');
  const size = parseDecimal(isCancel ? trade.size ?? 0 : trade.size, 'size');
  return {
    price: priceUnits(price, price.scale),
    priceScale: price.scale,
    size: sizeUnits(size, size.scale),
    sizeScale: size.scale,
    venue: text(trade.venue, 'venue'),
    conditions: text(trade.conditions, 'conditions'),
    sequence: uint64(trade.sequence, 'sequence'),
    tradeId: text(trade.tradeId, 'tradeId'),
    aggressor: side(trade.aggressor),
    currency: text(trade.currency, 'currency'),
    venueTimestampNs: time(trade.venueTimestamp, 'venueTimestamp'),
    cancels: isCancel ? [amendedId(trade.cancels, 'cancels')] : undefined,
    corrects: !isCancel && trade.corrects != null ? [amendedId(trade.corrects, 'corrects')] : undefined,
  };
}

/** A node takes an invalid trade id for the producer's own data, and would count the event as an ordinary trade. */
function amendedId(value: unknown, field: string): Uint8Array {
  const id = Buffer.from(text(value, field) ?? '');
  if (id.length === 0 || id.length > 64 || id.includes(0)) throw invalid(field, value, 'a trade id of 1 to 64 bytes');
  return id;
}

function side(value: unknown): pb.Side | undefined {
  if (value == null) return undefined;
  if (value !== 'buy' && value !== 'sell') throw invalid('aggressor', value, "'buy' or 'sell'");
  return value === 'buy' ? pb.Side.BUY : pb.Side.SELL;
}

export function quoteMessage(quote: Quote<InputValues>): pb.IQuote {
  // A side needs both its price and its size, because a missing value would be stored as 0.
  const bidPrice = parseDecimal(quote.bidSize ? quote.bidPrice : quote.bidPrice ?? 0, 'bidPrice');
  const askPrice = parseDecimal(quote.askSize ? quote.askPrice : quote.askPrice ?? 0, 'askPrice');
  const bidSize = parseDecimal(quote.bidPrice ? quote.bidSize : quote.bidSize ?? 0, 'bidSize');
  const askSize = parseDecimal(quote.askPrice ? quote.askSize : quote.askSize ?? 0, 'askSize');
  const priceScale = commonScale([bidPrice, askPrice]);
  const sizeScale = commonScale([bidSize, askSize]);
  return {
    bidPrice: priceUnits(bidPrice, priceScale),
    bidSize: sizeUnits(bidSize, sizeScale),
    askPrice: priceUnits(askPrice, priceScale),
    askSize: sizeUnits(askSize, sizeScale),
    priceScale,
    sizeScale,
    bidVenue: text(quote.bidVenue, 'bidVenue'),
    askVenue: text(quote.askVenue, 'askVenue'),
    conditions: text(quote.conditions, 'conditions'),
    sequence: uint64(quote.sequence, 'sequence'),
    currency: text(quote.currency, 'currency'),
    venueTimestampNs: time(quote.venueTimestamp, 'venueTimestamp'),
  };
}

function parseLevels(levels: readonly Level<InputValues>[], field: string) {
  if (!Array.isArray(levels)) throw invalid(field, levels, 'an array');
  return Array.from(levels, (level: Level<InputValues>) => {
    if (!isRecord(level)) throw invalid(`a level of ${field}`, level, 'an object with price and size');
    checkFields(level, LEVEL_FIELDS, 'level');
    return {
      price: parseDecimal(level.price, `a price of ${field}`),
      size: parseDecimal(level.size, `a size of ${field}`),
      orders: uint32(level.orders, 'orders'),
    };
  });
}

export function bookMessage(book: OrderBook<InputValues>): pb.IOrderBook {
  const levels = [...parseLevels(book.bids, 'bids'), ...parseLevels(book.asks, 'asks')];
  const priceScale = commonScale(levels.map((level) => level.price));
  const sizeScale = commonScale(levels.map((level) => level.size));
  const scaled = levels.map(({ price, size, orders }) => (
    { price: priceUnits(price, priceScale), size: sizeUnits(size, sizeScale), orders }));
  return {
    bids: scaled.slice(0, book.bids.length),
    asks: scaled.slice(book.bids.length),
    priceScale,
    sizeScale,
    venue: text(book.venue, 'venue'),
    sequence: uint64(book.sequence, 'sequence'),
    isSnapshot: flag(book.isSnapshot, 'isSnapshot'),
    currency: text(book.currency, 'currency'),
    venueTimestampNs: time(book.venueTimestamp, 'venueTimestamp'),
  };
}

export function barMessage(bar: Bar<InputValues>): pb.IBar {
  const prices = (['open', 'high', 'low', 'close'] as const).map((field) => parseDecimal(bar[field], field));
  prices.push(parseDecimal(bar.vwap ?? 0, 'vwap'));
  const priceScale = commonScale(prices);
  const [open, high, low, close, vwap] = prices.map((price) => priceUnits(price, priceScale));
  const volume = parseDecimal(bar.volume, 'volume');
  return {
    open, high, low, close, vwap, priceScale,
    volume: sizeUnits(volume, volume.scale),
    sizeScale: volume.scale,
    lengthNs: uint64(bar.lengthNs, 'lengthNs'),
    trades: uint64(bar.trades, 'trades'),
    venue: text(bar.venue, 'venue'),
    currency: text(bar.currency, 'currency'),
  };
}

export function customMessage({ schema, body }: Custom<InputValues>): pb.ICustom | undefined {
  if (schema == null && body == null) return undefined;
  return { schema: text(schema, 'schema'), body: bytes(serialized(body ?? ''), 'body') };
}

function serialized(body: BodyInput): unknown {
  if (typeof body !== 'object') return body;
  if ('serializeBinary' in body) return body.serializeBinary();
  return 'finish' in body ? body.finish() : body;
}
