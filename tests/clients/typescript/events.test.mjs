// Events and their values: each one is exact, or is an error.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { load, pb, seeded, trade } from './rig.mjs';

const { encodeEvent } = load('./event/encode.js');
const { decodeEvent } = load('./event/decode.js');
const { eventBatch, eventBytes, SlabWriter } = load('./event/slab.js');

const slabs = new SlabWriter();
const store = (event) => encodeEvent(event, new Map(), slabs);
const encode = (event) => eventBytes(store(event).span);
const serialize = (message) => pb.Event.encode(message).finish();
const read = (bytes, added) => (
  decodeEvent(Buffer.concat([bytes, serialize({ enrichment: { ingestionId: '1-2-3', ...added } })]), 4, new Map()));
const echo = (fields) => read(encode(trade(1, fields)));

test('decimals come back exactly, in their shortest form', () => {
  for (const [price, expected = price] of [
    ['187.50', '187.5'], [187.5, '187.5'], [0.3, '0.3'], [-0, '0'], [1e-18, '0.000000000000000001'], ['1.5E3', '1500'],
    ['-.5', '-0.5'], [100n, '100'], ['9223372036854775807'], ['-9.223372036854775808'], ['9007199254740993'],
    [`1.${'0'.repeat(30)}`, '1'], [1 - 2 ** 53, '-9007199254740991'],
  ]) assert.equal(echo({ price }).price, expected);
  assert.equal(echo({ size: 2n ** 63n - 1n }).size, '9223372036854775807');
});

test('only a trade with a trade id and a time gets the same id twice', () => {
  const idOf = (fields) => store({ ...trade(1, fields), id: undefined }).id;
  const timed = { tradeId: '7', timestamp: 5n * 10n ** 17n };
  for (const fields of [timed, { ...timed, type: 'cancel', tradeId: undefined, cancels: '7' }]) {
    assert.equal(idOf(fields), idOf(fields));
  }
  assert.notEqual(idOf({ ...timed, aggressor: 'buy' }), idOf({ ...timed, aggressor: 'sell' }));
  for (const change of [{ tradeId: undefined }, { tradeId: '0' }, { timestamp: undefined }]) {
    assert.notEqual(idOf({ ...timed, ...change }), idOf({ ...timed, ...change }));
  }
  const bytes = serialize({ type: 1, source: 's', timestampNs: 1, trade: { tradeId: '7' } });
  assert.equal(store(bytes).id, store(bytes).id);
});

test('a number of up to 15 digits means the same as its text', () => {
  const random = seeded(1);
  for (let i = 0; i < 2000; i++) {
    const text = `${random(2) ? '-' : ''}${random(1e8)}${random(10 ** random(8))}e-${random(19)}`;
    assert.equal(echo({ price: Number(text) }).price, echo({ price: text }).price);
  }
});

test('a value that would be rounded, replaced or dropped is an error that names its field', () => {
  const invalid = {
    price: [0.1 + 0.2, 2 ** 53, 1e21, 1e-19, NaN, '', '.', '1,5', ' 1', '1e-19', '1e999', 2n ** 63n, undefined, {}],
    size: [-1, '-0.1', 2n ** 63n, null],
    timestamp: [1798761600000, '2027-01-01', new Date(NaN), new Date(8e15), -1n],
    venueTimestamp: [0n, new Date(0)],
    sequence: [1.5, 2 ** 53, '1'],
    symbol: ['a\ud800', 5],
    id: ['', new Uint8Array(), 5, '\udc00', 'hex:abc', 'hex:', 'base64:!'],
    aggressor: ['BUY'],
    corrects: ['', 'x'.repeat(65)],
    attributes: [{ a: 1 }, { a: '\ud800' }, new Map([['a', 'b']])],
    extra: [{ a: NaN }, { a: 2 ** 60 }, { a: 1n }, { a: new Set() }, { a: new Date(NaN) }, { a: [undefined] },
      'text', []],
    traceparent: ['00-1'],
    type: ['Trade', 'constructor'],
    symbl: ['AAPL'],
    bidPrice: ['1'],
    region: ['emea'],
  };
  for (const [field, values] of Object.entries(invalid)) {
    for (const value of values) {
      assert.throws(() => encode(trade(1, { [field]: value })), { name: 'DataError', message: RegExp(field) }, field);
    }
  }
  assert.throws(() => encode(trade(1, { timestamp: -1n })), /after the start of 1970/);
  assert.equal(echo({ extra: { a: undefined, b: [null] } }).extra, '{"b":[null]}');
  const quote = { type: 'quote', bidPrice: '1e-18', askPrice: 10 };
  assert.throws(() => encode({ ...quote, askSize: 1 }), /bidSize must be/);
  assert.throws(() => encode({ ...quote, bidSize: 1 }), /askSize must be/);
  assert.throws(() => encode({ ...quote, bidSize: 0, askSize: 0 }), /askPrice does not fit/);
  assert.throws(() => encode({ type: 'orderbook', bids: [{ price: 1, size: 1, order: 2 }], asks: [] }), /'order'/);
});

test('the text of a received id names the same bytes', () => {
  for (const [id, expected] of [['zü😀', 'zü😀'], [Uint8Array.of(255, 0), 'hex:ff00'], ['text:hex:', 'hex:6865783a']]) {
    assert.deepEqual([echo({ id }).id, echo({ id: expected }).id], [expected, expected]);
  }
});

test('a serialized event is copied, and gets one id', () => {
  const input = Buffer.from('08011a00a00605', 'hex'); // with an empty id, and the field 100
  const { id, span } = store(input);
  const bytes = eventBytes(span);
  input.fill(0);
  assert.equal(bytes.toString('hex'), `08011a24${Buffer.from(id).toString('hex')}a00605`);
  assert.deepEqual(encode(bytes), bytes);
});

test('events keep their bytes while later events fill and outgrow slabs', () => {
  const random = seeded(2);
  const symbols = Array.from({ length: 500 }, (_, i) => String(i).repeat(random(i % 20 ? 300 : 30_000)));
  const spans = symbols.map((symbol) => store(trade(1, { symbol })).span);
  const isChosen = (_, i) => i % 7 !== 0;
  const { events } = pb.EventBatch.decode(pb.EventBatch.encode(eventBatch(spans.filter(isChosen))).finish());
  assert.deepEqual(events.map((bytes) => read(bytes).symbol), symbols.filter(isChosen));
});

test("an early producer's own fields are not taken for a cancel, a bar or extra", () => {
  const junk = Buffer.of(255, 255);
  const event = read(serialize({ type: 1, trade: { price: 5, cancels: [junk] }, extra: junk, bar: junk }));
  assert.deepEqual([event.type, event.price, event.extra], ['trade', '5', undefined]);
  const withText = serialize({ type: 1, trade: { price: 5, cancels: [Buffer.from('a')] } });
  assert.deepEqual([read(withText).type, read(withText, { ownTradeFields: true }).type], ['cancel', 'trade']);
});
