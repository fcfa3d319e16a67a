// Converts a serialized event from the log into a ReceivedEvent. Fields without a value are undefined.
// The rules for `extra`, `bar`, `cancels` and `corrects`: docs/reference/upgrade-notes.md#own-fields-with-low-numbers
import { isUtf8 } from 'node:buffer';
import { asBuffer, pb, toBigInt } from '../protobuf.js';
import { formatDecimal } from './decimal.js';
import { MARKET_TYPES, type TypeNames } from './encode.js';
import { readExtra } from './extra.js';
import { decodeFast } from './fast.js';
import { formatPosition } from './position.js';
import type { Bar, Cancel, Detail, MarketFields, OrderBook, Quote, ReceivedEvent, Trade } from './types.js';
import { formatId, formatTraceparent, SESSIONS, SIDES } from './values.js';

export function decodeEvent(serialized: Uint8Array, epoch: number, typeNames: TypeNames): ReceivedEvent {
  const bytes = Buffer.from(serialized); // a copy, so that a program that keeps one event does not keep its frame
  return decodeFast(bytes, epoch) ?? decodeGeneral(bytes, epoch, typeNames);
}

/** Decodes any event, and throws if it is malformed. The result takes `bytes`. */
export function decodeGeneral(bytes: Buffer, epoch: number, typeNames: TypeNames): ReceivedEvent {
  const event = pb.Event.decode(bytes);
  const added = event.enrichment;
  if (!added?.ingestionId) throw new Error('an event has no ingestion id');
  const extra = readExtra(event.extra);
  const detail = readDetail(event, extra, typeNames);
  return Object.assign({
    type: detail.type,
    source: event.source,
    id: formatId(event.id),
    timestamp: toBigInt(event.timestampNs),
    symbol: event.symbol,
    attributes: event.attributes,
    traceparent: event.traceparent.length > 0 ? formatTraceparent(event.traceparent) : undefined,
    extra: extra?.json || undefined,
    extraIsWhole: extra?.isWhole || undefined,
    envelope: extra?.envelope || undefined,
    timestampAssigned: extra?.timestampAssigned || undefined,
    ingestionId: added.ingestionId,
    position: formatPosition(added.ingestionId, epoch),
    receiveTime: toBigInt(added.receiveTimeNs),
    recordTime: toBigInt(added.recordTimeNs),
    node: added.node ?? 0,
    region: added.region ?? 0,
    session: SESSIONS[added.session ?? 0],
    idAssigned: added.idAssigned ?? false,
    risk: added.risk?.score ?? undefined,
    bytes,
  }, detail);
}

function readDetail(event: pb.Event, extra: pb.Extra | undefined, typeNames: TypeNames): Detail {
  if (event.trade) return readTrade(event.trade, event.enrichment?.ownTradeFields ?? false);
  if (event.quote) return readQuote(event.quote);
  if (event.orderbook) return readBook(event.orderbook);
  if (event.type === pb.EventType.BAR) return readBar(pb.Bar.decode(asBuffer(event.bar)));
  if (event.type <= pb.EventType.OTHER) {
    return { type: 'other', typeName: extra?.type || (MARKET_TYPES.get(event.type) ?? String(event.type)) };
  }
  return {
    type: 'custom',
    typeName: typeNames.get(event.type) ?? String(event.type),
    schema: event.custom?.schema || undefined,
    body: event.custom?.body ? asBuffer(event.custom.body) : undefined,
  };
}

function readMarketFields(detail: pb.ITrade | pb.IQuote | pb.IOrderBook): MarketFields {
  return {
    currency: detail.currency || undefined,
    sequence: toBigInt(detail.sequence) || undefined,
    venueTimestamp: toBigInt(detail.venueTimestampNs) || undefined,
  };
}

/** Returns the trade id in `cancels` or `corrects`, if the two fields hold exactly one. */
function amendedId({ cancels, corrects }: pb.ITrade): string | undefined {
  if (!cancels?.length && !corrects?.length) return undefined;
  const [id, second] = [...cancels ?? [], ...corrects ?? []].filter((value) => value.length > 0);
  return id && !second && id.length <= 64 && !id.includes(0) && isUtf8(id) ? asBuffer(id).toString() : undefined;
}

function readTrade(trade: pb.ITrade, hasOwnFields: boolean): Trade | Cancel {
  const plain = {
    type: 'trade' as const,
    price: formatDecimal(trade.price, trade.priceScale),
    size: formatDecimal(trade.size, trade.sizeScale),
    venue: trade.venue || undefined,
    conditions: trade.conditions || undefined,
    tradeId: trade.tradeId || undefined,
    aggressor: SIDES[trade.aggressor ?? 0],
    ...readMarketFields(trade),
  };
  const amended = hasOwnFields ? undefined : amendedId(trade);
  if (amended === undefined) return plain;
  if (trade.corrects?.some((id) => id.length > 0)) return { ...plain, corrects: amended };
  return { ...plain, type: 'cancel', cancels: amended, price: unlessZero(plain.price), size: unlessZero(plain.size) };
}

function unlessZero(decimal: string): string | undefined {
  return decimal === '0' ? undefined : decimal;
}

function readQuote(quote: pb.IQuote): Quote {
  const hasBid = toBigInt(quote.bidPrice) !== 0n || toBigInt(quote.bidSize) !== 0n;
  const hasAsk = toBigInt(quote.askPrice) !== 0n || toBigInt(quote.askSize) !== 0n;
  return {
    type: 'quote',
    bidPrice: hasBid ? formatDecimal(quote.bidPrice, quote.priceScale) : undefined,
    bidSize: hasBid ? formatDecimal(quote.bidSize, quote.sizeScale) : undefined,
    bidVenue: quote.bidVenue || undefined,
    askPrice: hasAsk ? formatDecimal(quote.askPrice, quote.priceScale) : undefined,
    askSize: hasAsk ? formatDecimal(quote.askSize, quote.sizeScale) : undefined,
    askVenue: quote.askVenue || undefined,
    conditions: quote.conditions || undefined,
    ...readMarketFields(quote),
  };
}

function readBook(book: pb.IOrderBook): OrderBook {
  const readLevel = (level: pb.ILevel) => ({
    price: formatDecimal(level.price, book.priceScale),
    size: formatDecimal(level.size, book.sizeScale),
    orders: level.orders || undefined,
  });
  return {
    type: 'orderbook',
    bids: book.bids?.map(readLevel) ?? [],
    asks: book.asks?.map(readLevel) ?? [],
    isSnapshot: book.isSnapshot ?? false,
    venue: book.venue || undefined,
    ...readMarketFields(book),
  };
}

function readBar(bar: pb.Bar): Bar {
  return {
    type: 'bar',
    open: formatDecimal(bar.open, bar.priceScale),
    high: formatDecimal(bar.high, bar.priceScale),
    low: formatDecimal(bar.low, bar.priceScale),
    close: formatDecimal(bar.close, bar.priceScale),
    volume: formatDecimal(bar.volume, bar.sizeScale),
    lengthNs: toBigInt(bar.lengthNs),
    trades: toBigInt(bar.trades) || undefined,
    vwap: unlessZero(formatDecimal(bar.vwap, bar.priceScale)),
    venue: bar.venue || undefined,
    currency: bar.currency || undefined,
  };
}
