// The fast decoder gives the same values and errors as the general one. SLUICE_SEED selects other random events.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { load, pb, seeded, trade } from './rig.mjs';

const { decodeEvent, decodeGeneral } = load('./event/decode.js');
const { encodeEvent } = load('./event/encode.js');
const { decodeFast } = load('./event/fast.js');
const { eventBytes, SlabWriter } = load('./event/slab.js');

const SEED = Number(process.env.SLUICE_SEED ?? 1);
const TEXTS = ['', 'a', '@ FT', 'BTC:1', 'hex:00', 'text:', 'é€😀', '\ufeffa', 'a\0', '\x7f', '\x85', 'toString'];
const ODD_TEXTS = ['__proto__', [0xff], [0xc0, 0x80], [0xed, 0xa0, 0x80], [0xe2, 0x82]];

function varint(number) {
  const value = BigInt.asUintN(64, BigInt(number));
  return value < 128n ? [Number(value)] : [Number(value & 127n) | 128, ...varint(value >> 7n)];
}

/** Returns a function that writes random events. About one in `rarity` of its choices is unusual. */
function generator(random, rarity = Infinity) {
  const pick = (values) => values[random(values.length)];
  const isOdd = () => rarity < Infinity && random(rarity) === 0;
  const noise = (length) => Array.from({ length }, () => random(256));
  const padded = (bytes) => [...bytes.map((byte) => byte | 128), ...Array(random(9)).fill(128), 0];
  const number = (value) => isOdd() ? padded(varint(value)) : varint(value);
  const delimited = (field, bytes) => [field << 3 | 2, ...number(bytes.length), ...bytes];
  const nearLimit = () => 2n ** pick([0n, 5n, 31n, 32n, 49n, 53n, 54n, 56n, 63n]) + BigInt(random(5) - 2);

  // Each of these writes the field whose number it gets.
  const integer = (usual, odd = nearLimit) => (field) => [field << 3, ...number(isOdd() ? odd() : usual())];
  const below = (limit) => integer(() => random(limit));
  const units = integer(() => pick([random(2 ** random(54)), random(999) * 10 ** random(13), 2 ** 53 - 1 - random(3)]));
  const scale = integer(() => random(19), () => pick([19, 300, nearLimit()]));
  const time = (field) => [field << 3 | 1, ...pick([noise(8), noise(8), Array(8).fill(0)])];
  const usualText = () => random(50) ? pick(TEXTS) : 'x'.repeat(random(600));
  const text = (field) => delimited(field, Buffer.from(isOdd() ? pick(ODD_TEXTS) : usualText()));
  const binary = (field) => delimited(field, noise(pick([0, 16, 25])));
  const optional = (write) => (field) => random(4) ? write(field) : [];
  const odd = (write) => (field) => isOdd() ? write(field) : [];
  const repeated = (write, limit) => (field) => Array.from({ length: random(limit) }, () => write(field)).flat();
  const nested = (writers) => (field) => delimited(field, fields(writers));
  const message = (...writers) => nested(writers.map(optional));

  function fields(writers) {
    const written = writers.map((write, i) => write(i + 1));
    if (isOdd()) written.splice(random(written.length), 1);
    if (isOdd()) written.splice(random(written.length + 1), 0, pick([pick(written), [0xa0, 0x06, 1], time(3)]));
    if (isOdd()) written.reverse();
    return written.flat();
  }

  const levels = repeated(message(units, units, below(2 ** 32)), 6);
  const details = [
    message(units, scale, units, scale, text, text, units, text, below(4), text, time, odd(text), odd(text)),
    message(units, units, units, units, scale, scale, text, text, text, units, text, time),
    message(levels, levels, scale, scale, text, units, below(2), text, time),
  ];
  const enrichment = nested([
    (field) => delimited(field, Buffer.from(isOdd() ? '' : `1-${random(2 ** 32)}-7`)),
    ...[time, below(7), below(3), below(6), time, below(2), message(below(101)), odd(below(2))].map(optional),
  ]);
  const json = (field) => delimited(field, Buffer.from(pick(['{"a":1}', '{"é":[]}', '[1]'])));
  const extra = message(json, below(2), text, json, below(2));
  return (type) => Buffer.from(fields([
    integer(() => type, () => random(70)), ...[text, pick([text, text, binary]), time, text].map(optional),
    ...details.map((detail, i) => i + 1 === type ? detail : odd(detail)), odd(message(text, binary)),
    repeated(message(text, text), 3), optional(binary), optional(extra), odd(binary), odd(() => text(3)), enrichment,
  ]));
}

function outcome(decode, bytes, epoch) {
  try {
    const event = decode(bytes, epoch, new Map());
    return { event, order: Object.keys(event).join(), isFrozen: Object.isFrozen(event.attributes) };
  } catch (error) {
    return { error: String(error) };
  }
}

/** Compares both decoders, and returns the path that the event takes. */
function compare(bytes, epoch) {
  const expected = outcome(decodeGeneral, bytes, epoch);
  assert.deepEqual(outcome(decodeEvent, bytes, epoch), expected, `seed ${SEED}: ${bytes.toString('hex')}`);
  if (expected.error) return 'error';
  return decodeFast(bytes, epoch) ? 'fast' : 'general';
}

test('usual trades, quotes and order books take the fast path, and keep every value', () => {
  const random = seeded(SEED);
  const generate = generator(random);
  for (let i = 0; i < 1500; i++) assert.equal(compare(generate(1 + i % 3), random(3)), 'fast');
});

test("the events of this package's producer take the fast path", () => {
  const added = pb.Event.encode({ enrichment: { ingestionId: '1-2-3' } }).finish();
  for (const event of [
    trade(1, { attributes: { desk: 'a' }, venue: 'XNAS', sequence: 7n }),
    trade(2, { extra: '{"a":1}' }),
    { type: 'quote', source: 's', id: Buffer.of(255), bidPrice: '-1.5', bidSize: 2 },
    { type: 'orderbook', source: 's', bids: [{ price: '1.5', size: 2 }], asks: [] },
  ]) {
    const { span } = encodeEvent(event, new Map(), new SlabWriter());
    assert.equal(compare(Buffer.concat([eventBytes(span), added]), 1), 'fast');
  }
});

test('unusual and damaged events give the values and errors of the general path', () => {
  const random = seeded(SEED);
  const generate = generator(random, 80);
  const paths = { fast: 0, general: 0, error: 0 };
  for (let i = 0; i < 4000; i++) {
    const bytes = generate(1 + i % 3);
    paths[compare(bytes, 2)]++;
    const at = random(bytes.length);
    bytes[at] = i % 2 ? bytes[at] + random(5) - 2 : random(256);
    paths[compare(i % 8 ? bytes : bytes.subarray(0, at), 2)]++;
  }
  assert.ok(Object.values(paths).every((count) => count > 800), JSON.stringify(paths));
});
