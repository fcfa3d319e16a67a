// Sends every kind of event through a real node, and checks the public types. test_typescript_package.py runs it.
import assert from 'node:assert/strict';
import { Consumer, type EventInput, Producer, type ReceivedEvent } from '@sluice/client';

const market = { currency: 'USD', sequence: 2n ** 64n - 1n, venueTimestamp: 1798761600123456789n };
const common = { source: 'kinds', symbol: 'KÏND', timestamp: BigInt(Date.now()) * 1_000_000n + 1n };
const events: EventInput[] = [
  {
    ...common, ...market, type: 'trade', price: '187.5', size: '0.001', venue: 'XNAS', conditions: '@', tradeId: '1',
    aggressor: 'sell', attributes: { desk: 'zürich' }, traceparent: `00-${'ab'.repeat(16)}-${'cd'.repeat(8)}-01`,
    extra: '{"fee":0.000000000000000000125}', envelope: '{"source":"app"}', id: 'hex:00ff',
  },
  { ...common, type: 'trade', price: '188', size: '1', corrects: '1' },
  { ...common, type: 'cancel', cancels: '1', price: undefined },
  { ...common, ...market, type: 'quote', bidPrice: '1.5', bidSize: '3', askPrice: '1.625', askSize: '0.5' },
  { ...common, type: 'quote', bidPrice: undefined, askPrice: '2', askSize: '1', bidVenue: 'ARCX', askVenue: 'BATS' },
  {
    ...common, ...market, type: 'orderbook', isSnapshot: true, venue: 'XNAS',
    bids: [{ price: '1.25', size: '2', orders: 3 }], asks: [{ price: '2', size: '0.5', orders: undefined }],
  },
  {
    ...common, type: 'bar', open: '2', high: '3.5', low: '1.25', close: '3', volume: '10.5', vwap: '2.125', trades: 4n,
    lengthNs: 60_000_000_000n, venue: 'XNAS', currency: 'USD',
  },
  { ...common, type: 'custom', typeName: 'news', schema: 'news.v1', body: Buffer.of(0, 255) },
  { ...common, type: 'other', typeName: 'heartbeat', extra: '{"a":1}' },
  { ...common, type: 'other', typeName: 'trade', extra: '{"a":1}' },
];

await using producer = await Producer.connect();
const receipts = await Promise.all(events.map((event) => producer.send(event)));
const consumer = await Consumer.connect({ name: 'kinds', from: 'first', to: 'now', pattern: { source: ['kinds'] } });
const received: ReceivedEvent[] = [];
await consumer.run((batch) => received.push(...batch.events));

assert.equal(received.length, events.length);
for (const [i, event] of received.entries()) {
  assert.deepEqual(event, { ...event, ...events[i] });
  assert.deepEqual(await producer.send(event), { ...receipts[i], duplicate: true });
  if (event.type === 'trade') assert.ok(event.price satisfies string);
}

// @ts-expect-error: a trade needs a price
await assert.rejects(producer.send({ ...common, type: 'trade', size: 1 }));
// @ts-expect-error: a quote has no field `price`
await assert.rejects(producer.send({ ...common, type: 'quote', price: '1' }));
// @ts-expect-error: a number is no time
await assert.rejects(producer.send({ ...common, type: 'quote', timestamp: Date.now() }));
