// The parsers of profiles and frames, with known cases and with seeded random damage.
import assert from 'node:assert/strict';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { load, pb, seeded } from './rig.mjs';

const { Cluster } = load('./net/cluster.js');
const { FrameParser } = load('./net/frames.js');
const { parseProfile } = load('./net/profile.js');
const cases = JSON.parse(readFileSync(new URL('../profiles.json', import.meta.url)));

test('valid profiles have the values that YAML gives them', () => {
  for (const { name, text, ...expected } of cases.valid) {
    const { addresses, retriesForever: forever, ca = null, cert = null, key = null } = parseProfile(text, name);
    assert.deepEqual({ addresses, forever, ca, cert, key }, expected, name);
  }
});

test('an invalid profile is an error that names the line', (t) => {
  const profile = mkdtempSync(join(tmpdir(), 'sluice-'));
  t.after(() => rmSync(profile, { recursive: true }));
  for (const { name, text, line } of cases.invalid) {
    writeFileSync(join(profile, 'profile.yaml'), text);
    const message = line ? RegExp(`profile.yaml:${line}: `) : /profile/;
    assert.throws(() => new Cluster({ profile }, {}), { name: 'ConfigError', message }, name);
  }
});

test('a damaged profile causes no other error than ConfigError', () => {
  const random = seeded(1);
  const alphabet = ' \t\r\n\u2028#:-,{}[]"\'\\a';
  for (let i = 0; i < 3000; i++) {
    const chars = cases.valid[random(cases.valid.length)].text.split('');
    for (let n = random(3); n >= 0; n--) {
      chars.splice(random(chars.length), random(3), alphabet[random(alphabet.length)]);
    }
    try {
      assert.ok(parseProfile(chars.join(''), 'p').addresses.every((address) => address.length > 0));
    } catch (error) {
      assert.equal(error.name, 'ConfigError', chars.join(''));
    }
  }
});

function parseInChunks(stream, nextSize) {
  const parser = new FrameParser();
  const seen = [];
  try {
    for (let start = 0, end; start < stream.length; start = end) {
      end = start + nextSize();
      for (const frame of parser.push(stream.subarray(start, end))) seen.push(frame.error?.message);
    }
  } catch {
    seen.push('invalid');
  }
  return seen;
}

test('frames do not depend on how a valid or damaged stream is split', () => {
  const random = seeded(2);
  const messages = [0, 1, 5, 123, 124, 17_000, 2].map((length) => 'x'.repeat(length));
  const frames = messages.map((message) => pb.ServerFrame.encodeDelimited({ error: { message } }).finish());
  const valid = Buffer.concat(frames);
  assert.deepEqual(parseInChunks(valid, () => 1), messages);
  for (let i = 0; i < 1000; i++) {
    const stream = Buffer.from(valid);
    stream[random(i % 2 ? 25 : 300)] = random(256);
    assert.deepEqual(parseInChunks(stream, () => 1 + random(4 ** random(7))), parseInChunks(stream, () => Infinity));
  }
  assert.deepEqual(parseInChunks(Buffer.of(255, 255, 255, 127), () => 1), ['invalid']);
});

test('a token needs TLS beyond loopback', () => {
  const check = (options) => new Cluster(options, {}); // resolves no name, and opens no socket
  for (const addresses of ['localhost,192.0.2.1', '127.0.0.1.invalid', '[2001:db8::1]']) {
    assert.throws(() => check({ addresses, token: 't' }), /ConfigError.*clear text/);
    assert.throws(() => check({ addresses, tokenFile: 't' }), /ConfigError.*clear text/);
    check({ addresses, token: 't', insecure: true });
    check({ addresses, token: 't', ca: 'ca.pem' });
    check({ addresses });
  }
  check({ addresses: 'localhost,127.1.20.255,[::1]', token: 't' });
});
