// The producer and the UDP sender against a scripted node.
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { getEventListeners, on, once } from 'node:events';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { fakeNode, load, pb, trade, virtualClock } from './rig.mjs';

const { Producer, UdpSender } = load('./index.js');

async function start(t, options, welcome) {
  const advance = virtualClock(t);
  const node = await fakeNode(t);
  const warnings = [];
  const onWarning = (text) => warnings.push(text);
  const connecting = Producer.connect({ addresses: node.address, onWarning, ...options });
  const peer = await node.accept(welcome);
  const producer = await connecting;
  t.after(() => producer.close({ signal: AbortSignal.abort() }).catch(() => {}));
  const send = (ids) => Array.from(ids, (id) => producer.send(trade(id)));
  return { advance, node, peer, producer, warnings, send };
}

async function accepts(peer, ...batches) {
  for (const ids of batches) {
    const batch = await peer.batch();
    assert.equal(batch.ids, ids);
    batch.answer();
  }
}

test('concurrent sends share a batch, and a failure that the program has seen is not reported again', async (t) => {
  const { peer, producer, send } = await start(t);
  const [, b, c] = send('abc');
  (await peer.batch()).answer(0, 'ID_CONFLICT');
  assert.deepEqual(await c, { id: 'c', duplicate: false, durability: 'quorum', epoch: 1, index: 7, slot: 1 });
  await assert.rejects(b, { name: 'RefusedError', reason: 'ID_CONFLICT', eventId: 'b', mayBeStored: false });
  await producer.close();
  await assert.rejects(producer.send(trade('d')), { name: 'ClosedError' });
});

test('a new name of a type costs one connection and keeps the order, and an unknown name fails alone', async (t) => {
  const { node, peer, producer, warnings, send } = await start(t);
  const own = (typeName, id) => producer.send({ type: 'custom', typeName, source: 's', id, body: 'x'.repeat(200) });
  const [, , unknown] = [send('a'), own('fill', 'b'), own('nothing', 'c'), send('d')];
  await accepts(peer, 'a');
  const next = await node.accept({ types: [{ type: 70, name: 'fill' }] });
  const batch = await next.batch();
  assert.deepEqual([batch.ids, batch.events.map((event) => pb.Event.decode(event).type)], ['bd', [70, 1]]);
  batch.answer();
  for (const failed of [unknown, own('nothing', 'e')]) await assert.rejects(failed, { name: 'DataError' });
  await producer.close();
  assert.deepEqual(warnings, []);
});

test('a repeated event takes its number from the new connection, or fails if its name is gone', async (t) => {
  const { node, peer, producer, send } = await start(t);
  const own = (typeName, id) => producer.send({ type: 'custom', typeName, source: 's', id, body: 'x' });
  const [, gone] = [send('a'), own('gone', 'b'), own('moved', 'c')];
  await accepts(peer, 'a');
  const second = await node.accept({ types: [{ type: 70, name: 'gone' }, { type: 71, name: 'moved' }] });
  assert.equal((await second.batch()).ids, 'bc');
  second.socket.destroy();
  const types = [{ type: 70, name: 'limit' }, { type: 72, name: 'moved' }];
  assert.equal(await (await node.accept({ types })).frame(), undefined); // it asks once more for the missing name
  const batch = await (await node.accept({ types })).batch();
  assert.deepEqual([batch.ids, batch.events.map((event) => pb.Event.decode(event).type)], ['c', [72]]);
  batch.answer();
  await assert.rejects(gone, { name: 'DataError' });
  await producer.close();
});

test('a program that never awaits has a bounded queue, a warning, and a failed close', async (t) => {
  const { advance, peer, producer, warnings, send } = await start(t, { windowEvents: 2 });
  send('x'.repeat(500));
  assert.equal(producer.pending, 10);
  advance(100);
  await accepts(peer, ...Array(5).fill('xx'));
  assert.match(warnings.join(), /^490 events got no receipt.*await ready/);
  await assert.rejects(producer.close(), (error) => error.failed === 490 && error.errors.length === 100);
});

test('the window also limits bytes', async (t) => {
  const { producer } = await start(t, { windowBytes: 1000 });
  for (let i = 0; i < 9; i++) producer.send(trade(i, { symbol: 'x'.repeat(1000) }));
  assert.equal(producer.pending, 5);
});

test('flush waits only for earlier sends, and leaves later failures to the next flush', async (t) => {
  const { peer, producer, send } = await start(t, {}, { batchEventsMax: 1 });
  send('a');
  const flushed = producer.flush();
  send('b');
  producer.send({});
  (await peer.batch()).answer('ID_CONFLICT');
  await assert.rejects(flushed, { name: 'FlushError', failed: 1 });
  await accepts(peer, 'b');
  await assert.rejects(producer.flush(), ({ errors }) => errors.some(({ name }) => name === 'DataError'));
  await producer.flush();
});

test('only refused events are retried, in their order and before newer events', async (t) => {
  const { peer, producer, send } = await start(t, {}, { batchEventsMax: 2 });
  const [, , c] = send('abcd');
  const [first, second] = [await peer.batch(), await peer.batch()];
  second.answer(0, 'OVERLOADED');
  await c;
  send('e');
  first.answer('PAUSED');
  await accepts(peer, 'ad', 'e');
  await producer.close();
});

test('a batch that is too large is split', async (t) => {
  const { peer, send } = await start(t);
  send('abcd');
  const { request } = await peer.batch();
  peer.send({ receipt: { request, refused: 4, exceptions: [{ reason: pb.Reason.BATCH_TOO_LARGE }] } });
  await accepts(peer, 'ab', 'cd');
});

test('an inconsistent receipt confirms nothing, and the same bytes are sent again', async (t) => {
  const { node, peer, producer } = await start(t);
  producer.send(trade(0, { id: undefined }));
  const { request, events } = await peer.batch();
  peer.send({ receipt: { request, accepted: 2, index: 1, durability: 1 } });
  assert.deepEqual((await (await node.accept()).batch()).events, events);
});

test('at the deadline, only an event that was sent may be stored', async (t) => {
  const { advance, peer, producer, send } = await start(t, { windowEvents: 1, deadlineMs: 1000 });
  const [a, b] = send('ab');
  const { events } = await peer.batch();
  advance(1000);
  assert.equal(producer.pending, 2);
  advance(200);
  await assert.rejects(a, { name: 'UnavailableError', mayBeStored: true, event: events[0] });
  await assert.rejects(b, { name: 'UnavailableError', mayBeStored: false });
});

test('the deadline also ends the wait for the name of a type', async (t) => {
  const { advance, peer, producer, send } = await start(t, { deadlineMs: 1000 });
  const [a] = send('a');
  const fill = producer.send({ type: 'custom', typeName: 'fill', source: 's', id: 'b', body: 'x' });
  await accepts(peer, 'a');
  await a; // the next connection gets no welcome
  advance(1200);
  await assert.rejects(fill, { name: 'UnavailableError', mayBeStored: false });
});

test('a silent node is pinged and then left, and the last valid token stays in use', async (t) => {
  const tokens = ['first', ''];
  const { advance, node, peer, send } = await start(t, { token: async () => tokens.shift() });
  send('a');
  await peer.batch();
  advance(5000);
  assert.ok((await peer.frame()).ping);
  advance(5000);
  const next = await node.accept();
  assert.equal(String(next.hello.token), 'first');
  await accepts(next, 'a');
});

test('a node that responds but owes a receipt for 40 seconds is left', async (t) => {
  const { advance, node, peer, warnings, send } = await start(t);
  send('a');
  await peer.batch();
  for (let i = 0; i < 10; i++) {
    await Promise.all([...send('b'), accepts(peer, 'b')]);
    advance(4000);
  }
  await accepts(await node.accept(), 'a');
  assert.match(warnings.join(), /no receipt for 40 s/);
});

test('a blocked event loop is neither silence nor a missed deadline', async (t) => {
  const { advance, peer, producer, warnings, send } = await start(t);
  send('a');
  advance(3_600_000, 3_600_000);
  await accepts(peer, 'a');
  await producer.close();
  assert.deepEqual(warnings, []);
});

test('a thawed process does not wait for its old connection', async (t) => {
  const { node, warnings, send } = await start(t);
  const later = Date.now() + 600_000;
  t.mock.method(Date, 'now', () => later);
  send('a');
  await accepts(await node.accept(), 'a');
  assert.deepEqual(warnings, []);
});

test('many sends share one listener of a signal, and an aborted event is not sent', async (t) => {
  const { peer, producer, send } = await start(t);
  const controller = new AbortController();
  const sends = Array.from({ length: 20 }, (_, i) => producer.send(trade(i), { signal: controller.signal }));
  assert.equal(getEventListeners(controller.signal, 'abort').length, 1);
  controller.abort('why');
  await assert.rejects(Promise.all(sends), { name: 'AbortError', cause: 'why', mayBeStored: false });
  send('a');
  assert.equal((await peer.batch()).ids, 'a');
  await assert.rejects(producer.close({ signal: controller.signal }), { failed: 1, mayBeStored: true });
});

test('a silent address does not delay the next one, and misspelt options are errors', async (t) => {
  virtualClock(t);
  const [silent, node] = [await fakeNode(t), await fakeNode(t)];
  const addresses = [silent.address, node.address];
  const [producer] = await Promise.all([Producer.connect({ addresses }), node.accept()]);
  await producer.close();
  for (const options of [{ durabilty: 'region' }, { durability: 'REGION' }, { windowEvents: 0 }, { cert: 'c' }]) {
    await assert.rejects(Producer.connect({ addresses, ...options }), { name: 'ConfigError' });
  }
});

test('a process without close waits for its receipts, and exits with 1 after an unseen loss', async (t) => {
  const node = await fakeNode(t);
  const run = (ending = '') => promisify(execFile)(process.execPath, ['-e', `
    require(process.argv[1]).Producer.connect({ addresses: '${node.address}' })
      .then((producer) => { producer.send(${JSON.stringify(trade('a'))}); ${ending} })`, load.resolve('./index.js')]);
  const answer = async (reason) => (await (await node.accept()).batch()).answer(reason);
  await Promise.all([run(), answer(0)]);
  await Promise.all([assert.rejects(run(), { code: 1, stderr: /ID_CONFLICT/ }), answer('ID_CONFLICT')]);
  await Promise.all([assert.rejects(run('process.exit(0)'), { code: 1, stderr: /1 event got no/ }), node.accept()]);
});

test('a signal waits for the receipts only if the program leaves it to the default action', async (t) => {
  const node = await fakeNode(t);
  const run = (listener) => promisify(execFile)(process.execPath, ['-e', `
    require(process.argv[1]).Producer.connect({ addresses: '${node.address}' }).then(async (producer) => {
      process.on('SIGINT', function listener() { ${listener} });
      await new Promise(setImmediate);
      producer.send(${JSON.stringify(trade('a'))}).then(() => console.log('stored'));
      process.kill(process.pid, 'SIGINT');
    })`, load.resolve('./index.js')]);
  const answer = async () => (await (await node.accept()).batch()).answer();
  const [own] = await Promise.all([run("console.log('own', process.listenerCount('SIGINT'))"), answer()]);
  assert.equal(own.stdout, 'own 1\nstored\n');
  const handBack = "process.off('SIGINT', listener); process.kill(process.pid, 'SIGINT')";
  await Promise.all([assert.rejects(run(handBack), { signal: 'SIGINT', stdout: 'stored\n', stderr: '' }), answer()]);
});

test('datagrams are small and numbered, and end with a heartbeat', async (t) => {
  const socket = createSocket('udp4').bind(0, '127.0.0.1');
  t.after(() => socket.close());
  await once(socket, 'listening');
  const datagrams = on(socket, 'message');
  const sender = await UdpSender.connect({ address: `127.0.0.1:${socket.address().port}`, name: 'feed' });
  for (let i = 0; i < 200; i++) sender.send(trade(i));
  assert.throws(() => sender.send(trade(0, { symbol: 'x'.repeat(1400) })), { name: 'DataError' });
  await sender.close();
  const counts = [];
  for await (const [datagram] of datagrams) {
    const { events, producer, seq } = pb.EventBatch.decode(datagram);
    counts.push(events.length);
    assert.deepEqual([datagram.length <= 1400, producer, Number(seq)], [true, 'feed', counts.length]);
    if (events.length === 0) break;
  }
  assert.ok(counts.length < 10);
  assert.equal(counts.reduce((sum, count) => sum + count), 200);
});

test('long retries cause one warning with the reason', async (t) => {
  const { advance, peer, warnings, send } = await start(t);
  const [a] = send('a');
  (await peer.batch()).answer('PAUSED');
  const retry = await peer.batch();
  assert.deepEqual(warnings, []);
  advance(6000);
  retry.answer();
  await a;
  assert.match(warnings.join(), /^the producer is still retrying: \S+ responds with PAUSED$/);
});

test('a token function that hangs is named', async (t) => {
  const { address } = await fakeNode(t);
  t.mock.method(globalThis, 'setTimeout', (callback) => callback());
  await assert.rejects(Producer.connect({ addresses: address, token: () => new Promise(() => {}) }), /token function/);
});
