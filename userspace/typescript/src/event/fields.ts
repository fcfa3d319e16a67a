// The field names of each type of event, to catch misspelt fields from plain JavaScript.
import type { AddedFields, CommonFields, Detail, EventInput } from './types.js';
import { checkFields, invalid } from './values.js';

const COMMON: (keyof CommonFields)[] = [
  'source', 'id', 'timestamp', 'symbol', 'attributes', 'traceparent', 'extra', 'extraIsWhole', 'envelope',
  'timestampAssigned',
];
const ADDED: (keyof AddedFields)[] = [
  'ingestionId', 'position', 'receiveTime', 'recordTime', 'node', 'region', 'session', 'idAssigned', 'risk', 'bytes',
  'share',
];
const MARKET = ['currency', 'sequence', 'venueTimestamp'] as const;
const TRADE = [...MARKET, 'price', 'size', 'venue', 'conditions', 'tradeId', 'aggressor'] as const;
const DETAILS: { [D in Detail as D['type']]: (keyof D)[] } = {
  trade: [...TRADE, 'corrects'],
  cancel: [...TRADE, 'cancels'],
  quote: [...MARKET, 'bidPrice', 'bidSize', 'bidVenue', 'askPrice', 'askSize', 'askVenue', 'conditions'],
  orderbook: [...MARKET, 'bids', 'asks', 'isSnapshot', 'venue'],
  bar: ['open', 'high', 'low', 'close', 'volume', 'lengthNs', 'trades', 'vwap', 'venue', 'currency'],
  custom: ['typeName', 'schema', 'body'],
  other: ['typeName'],
};

function fieldsByType(shared: string[]): Map<string, Set<string>> {
  return new Map(Object.entries(DETAILS).map(([type, fields]) => [type, new Set(['type', ...shared, ...fields])]));
}

const NEW_EVENT = fieldsByType(COMMON);
const FORWARDED_EVENT = fieldsByType([...COMMON, ...ADDED]);

/** Only a received event may have Sluice's added fields. In a new event, `region` would be the program's own data. */
export function checkEventFields(event: EventInput): void {
  if (typeof event !== 'object' || event === null || Array.isArray(event)) {
    throw invalid('an event', event, 'one object or a Uint8Array');
  }
  const known = ('ingestionId' in event ? FORWARDED_EVENT : NEW_EVENT).get(event.type);
  if (!known) throw invalid('type', event.type, `one of ${Object.keys(DETAILS).join(', ')}`);
  if (event.type === 'trade' && 'cancels' in event) throw invalid('type', event.type, "'cancel' to cancel a trade");
  checkFields(event, known, event.type);
}
