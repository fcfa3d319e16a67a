// Events as programs see them. Field names are those of docs/reference/events.md.

/**
 * A price or a size to send. Text such as `'187.50'` is always exact. A `number` must be a safe integer or have at most
 * 15 significant digits, so `0.3` is accepted, and `0.1 + 0.2` is a `DataError`.
 */
export type DecimalInput = string | number | bigint;

/** A time to send: Unix time in nanoseconds, or a `Date`. */
export type TimeInput = bigint | Date;

/**
 * A body to send: bytes, text, or your own protobuf message. That is the result of `Execution.encode(message)` with
 * ts-proto and protobufjs, and the message itself with google-protobuf. protobuf-es's `toBinary` gives bytes.
 */
export type BodyInput = Uint8Array | string | { finish(): Uint8Array } | { serializeBinary(): Uint8Array };

/** The types that `send` accepts for values. */
export interface InputValues {
  decimal: DecimalInput;
  integer: bigint | number;
  time: TimeInput;
  bytes: BodyInput;
}

/** The types of received values. Decimal text has its shortest form, such as `'187.5'`. */
export interface ExactValues {
  decimal: string;
  integer: bigint;
  time: bigint;
  bytes: Uint8Array;
}

/** The fields that trades, quotes and order books share. */
export interface MarketFields<V extends InputValues = ExactValues> {
  /** An ISO 4217 code, such as `USD`. */
  currency?: string | undefined;
  /** The feed's sequence number. */
  sequence?: V['integer'] | undefined;
  venueTimestamp?: V['time'] | undefined;
}

/** The fields that trades and cancels share. */
export interface TradeFields<V extends InputValues = ExactValues> extends MarketFields<V> {
  /** A MIC, such as `XNAS`. */
  venue?: string | undefined;
  /** Sale conditions, one character each. */
  conditions?: string | undefined;
  /** The venue's id of the trade. */
  tradeId?: string | undefined;
  /** The side that initiated the trade. */
  aggressor?: 'buy' | 'sell' | undefined;
}

/** A trade, or the correction of a trade. */
export interface Trade<V extends InputValues = ExactValues> extends TradeFields<V> {
  type: 'trade';
  price: V['decimal'];
  size: V['decimal'];
  /** The `tradeId` of an earlier trade whose values this trade replaces. */
  corrects?: string | undefined;
}

/** Voids an earlier trade. In patterns and queries, a cancel has the type `trade`. */
export interface Cancel<V extends InputValues = ExactValues> extends TradeFields<V> {
  type: 'cancel';
  /** The `tradeId` of an earlier trade with the same source and symbol. */
  cancels: string;
  price?: V['decimal'] | undefined;
  size?: V['decimal'] | undefined;
}

/** The best bid and ask. An empty side has neither a price nor a size. */
export interface Quote<V extends InputValues = ExactValues> extends MarketFields<V> {
  type: 'quote';
  bidPrice?: V['decimal'] | undefined;
  bidSize?: V['decimal'] | undefined;
  bidVenue?: string | undefined;
  askPrice?: V['decimal'] | undefined;
  askSize?: V['decimal'] | undefined;
  askVenue?: string | undefined;
  conditions?: string | undefined;
}

/** One price of an order book. */
export interface Level<V extends InputValues = ExactValues> {
  price: V['decimal'];
  size: V['decimal'];
  /** The number of orders at this price. */
  orders?: number | undefined;
}

/** The levels of an order book, best first. */
export interface OrderBook<V extends InputValues = ExactValues> extends MarketFields<V> {
  type: 'orderbook';
  bids: readonly Level<V>[];
  asks: readonly Level<V>[];
  /** Unless this is true, the event has only the levels that changed, and size 0 removes a level. */
  isSnapshot?: boolean | undefined;
  venue?: string | undefined;
}

/** A summary of the trades in the period that begins at the event's `timestamp`. */
export interface Bar<V extends InputValues = ExactValues> {
  type: 'bar';
  open: V['decimal'];
  high: V['decimal'];
  low: V['decimal'];
  close: V['decimal'];
  volume: V['decimal'];
  lengthNs: V['integer'];
  trades?: V['integer'] | undefined;
  vwap?: V['decimal'] | undefined;
  venue?: string | undefined;
  currency?: string | undefined;
}

/** An event of a type that you have defined, for example with `sluice schema set`. */
export interface Custom<V extends InputValues = ExactValues> {
  type: 'custom';
  /** The type's name, or its number as text: `'news'` or `'64'`. */
  typeName: string;
  schema?: string | undefined;
  body?: V['bytes'] | undefined;
}

/** An event whose data is all in `extra`: its type is unknown, or it is a trade, quote or book without prices. */
export interface Other {
  type: 'other';
  typeName: string;
}

/** The fields that depend on an event's `type`. */
export type Detail<V extends InputValues = ExactValues> =
  Trade<V> | Cancel<V> | Quote<V> | OrderBook<V> | Bar<V> | Custom<V> | Other;

/** The fields that an event of any type can have. */
export interface CommonFields {
  /** Who produced the event. */
  source: string;
  /** Unique within the source. The prefixes `hex:`, `base64:` and `text:` name an encoding. Default: a random UUID. */
  id?: string | Uint8Array | undefined;
  /** When the event happened. Default: now. A repeated event is a duplicate only if its timestamp is the same. */
  timestamp?: TimeInput | undefined;
  symbol?: string | undefined;
  attributes?: Readonly<Record<string, string>> | undefined;
  /** A W3C trace context, as in the HTTP header. */
  traceparent?: string | undefined;
  /** Any further data, as an object or as JSON text. */
  extra?: string | object | undefined;
  /** `extra` is the producer's whole object, from which the other fields were taken. */
  extraIsWhole?: boolean | undefined;
  /** The fields of EventBridge's envelope, as an object or as JSON text. */
  envelope?: string | object | undefined;
  /** `timestamp` is the time of arrival, because the producer gave none. */
  timestampAssigned?: boolean | undefined;
}

/** The fields that Sluice adds. `send` ignores them, so a program can forward a received event. */
export interface AddedFields {
  /** The event's place in the log, such as `1-42-7`. */
  ingestionId: string;
  /** The value of the option `after` that resumes after this event, such as `1-42-7@2`. */
  position: string;
  /** When a node received the event. */
  receiveTime: bigint;
  /** When the log took the event. */
  recordTime: bigint;
  node: number;
  region: number;
  session: 'closed' | 'pre_market' | 'regular' | 'post_market' | undefined;
  /** A node assigned the id. */
  idAssigned: boolean;
  /** The risk score, if the pattern asks for it. */
  risk: number | undefined;
  /** The serialized `sluice.v1.Event`, including your own protobuf fields. */
  bytes: Uint8Array;
  /** The event's share, if the consumer is a member of a group. */
  share?: number | undefined;
}

/** The fields of every received event. */
export interface ReceivedFields extends CommonFields, AddedFields {
  /** The id as text, or `hex:` and its bytes if it is not readable. */
  id: string;
  /** Unix time in nanoseconds. */
  timestamp: bigint;
  symbol: string;
  attributes: Readonly<Record<string, string>>;
  /** JSON text. It is not parsed, because `JSON.parse` rounds long numbers. */
  extra?: string | undefined;
  envelope?: string | undefined;
}

/** An event to send. */
export type EventInput = CommonFields & Detail<InputValues>;

/** An event from the log. Test `type` to reach the fields of that type. */
export type ReceivedEvent = ReceivedFields & Detail;
