// The consumer against a scripted node. An event's id is its log index.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fakeNode, load, virtualClock } from './rig.mjs';

const { Consumer } = load('./index.js');
const { Inbox } = load('./read/inbox.js');

const ids = (batch) => batch.events.map(({ id }) => id).join('');

async function subscriber(node, welcome) {
  const peer = await node.accept(welcome);
  peer.request = (await peer.frame()).subscribe;
  return peer;
}

/** All Acks until the connection ends. */
async function acks(peer) {
  const positions = [];
  for (let frame = await peer.frame(); frame; frame = await peer.frame()) positions.push(frame.ack.position);
  return positions;
}

async function start(t, options, indexes, frame) {
  const advance = virtualClock(t);
  const node = await fakeNode(t);
  const warnings = [];
  const onWarning = (text) => warnings.push(text);
  const connecting = Consumer.connect({ addresses: node.address, name: 'n', onWarning, ...options });
  const peer = await subscriber(node);
  peer.events(indexes, frame);
  const consumer = await connecting;
  t.after(() => consumer.close());
  return { advance, node, peer, consumer, warnings };
}

test('the position follows skipped events only while all batches are committed', () => {
  const inbox = new Inbox(undefined, 10);
  inbox.add([], '1-1-0');
  inbox.add([{ position: '1-2-0', bytes: [] }], '1-2-0');
  const { mark } = inbox.take();
  inbox.add([], '1-9-0');
  assert.equal(inbox.committed, '1-1-0');
  inbox.commit(mark);
  assert.equal(inbox.committed, '1-9-0');
});

test('a handler commits by returning, and its error closes the consumer without a commit', async (t) => {
  const { peer, consumer } = await start(t, { batchEvents: 2 }, [1, 2, 3, 4, 5]);
  await assert.rejects(consumer.run(async (batch) => assert.equal(ids(batch), '12')), { actual: '34' });
  assert.deepEqual(await acks(peer), ['1-2-0']);
  await assert.rejects(consumer.run(() => {}), { name: 'ClosedError' });
});

test('a signal lets the current batch finish and commit', async (t) => {
  const controller = new AbortController();
  const { peer, consumer } = await start(t, { batchEvents: 1, signal: controller.signal }, [1, 2]);
  await consumer.run(() => controller.abort());
  assert.deepEqual(await acks(peer), ['1-1-0']);
});

test('a batch waits for its count, its time or the end, and an aborted wait loses nothing', async (t) => {
  const { advance, peer, consumer } = await start(t, { batchEvents: 2, batchMs: 1000 }, [1]);
  await assert.rejects(consumer.next({ signal: AbortSignal.timeout(1) }), { name: 'AbortError' });
  peer.events([2, 3]);
  assert.equal(ids(await consumer.next()), '12');
  advance(1000);
  assert.equal(ids(await consumer.next()), '3');
  peer.events([4], { end: true });
  assert.equal(ids(await consumer.next()), '4');
  assert.equal(await consumer.next(), undefined);
});

test('a reconnect resumes after the delivered events, and repeats none', async (t) => {
  const { advance, node, peer, consumer } = await start(t, { batchEvents: 2, from: 'first' }, [1, 2, 3]);
  const batch = await consumer.next();
  advance(10_000);
  const next = await subscriber(node);
  const { after, afterEpoch, fromFirst, session } = next.request;
  assert.deepEqual([after, Number(afterEpoch), fromFirst, session], ['1-2-0', 1, false, peer.request.session]);
  batch.commit();
  next.events([1]);
  next.events([2, 3, 4]);
  assert.equal(ids(await consumer.next()), '34');
  await consumer.close();
  assert.deepEqual(await acks(next), ['1-2-0']);
});

test('a lost connection voids the read-ahead of a name, even if that includes the end', async (t) => {
  const { node, peer, consumer } = await start(t, { batchEvents: 1, to: 'now' }, [1, 2, 3], { end: true });
  await consumer.next();
  peer.fail('STOPPING');
  const next = await subscriber(node);
  assert.equal(next.request.after, '1-1-0');
  next.events([3], { end: true });
  assert.equal(ids(await consumer.next()), '3');
});

test('a consumer that began in an empty log resumes at the first event', async (t) => {
  const { node, peer } = await start(t, {}, []);
  peer.fail('STOPPING');
  assert.equal((await subscriber(node)).request.fromFirst, true);
});

test('a slow program stops the reading, and that is no silence of the node', async (t) => {
  const many = Array.from({ length: 13_000 }, (_, i) => i + 1);
  const { advance, peer, consumer } = await start(t, {}, many);
  advance(60_000);
  (await consumer.next()).commit();
  await consumer.close();
  assert.deepEqual([...new Set(await acks(peer))], ['1-9223372036854775807-0', '1-1000-0']); // probes, then the commit
});

test('a rollback follows the earlier events, and voids their commits', async (t) => {
  const { node, peer, consumer } = await start(t, {}, [1, 2, 3]);
  peer.fail('TAKEN_BACK', '1-1-0');
  await acks(peer);
  const lost = await consumer.next();
  await assert.rejects(consumer.next(), { name: 'RollbackError', position: '1-1-0@1' });
  const reading = consumer.next();
  const next = await subscriber(node, { epoch: 2 });
  assert.equal(next.request.after, '1-1-0');
  next.events([2, 3, 4], { epoch: 2 });
  assert.equal(ids(await reading), '234');
  lost.commit();
  await consumer.close();
  assert.deepEqual(await acks(next), []);
});

test('a failover while known events are skipped makes the node verify the position again', async (t) => {
  const { node, peer, consumer } = await start(t, { after: '1-5-0' }, [1]);
  peer.events([4, 6], { epoch: 2 });
  const verify = async () => {
    const next = await subscriber(node, { epoch: 2 });
    assert.deepEqual([next.request.after, Number(next.request.afterEpoch)], ['1-5-0', 1]);
    next.fail('TAKEN_BACK', '1-2-0');
  };
  await Promise.all([verify(), assert.rejects(consumer.next(), { name: 'RollbackError' })]);
});

test('close reconnects for the last commit, so a restart gets past expired events', async (t) => {
  const { node, peer, consumer, warnings } = await start(t, {}, [1]);
  peer.fail('LOG_BEGINS_LATER', '1-5-0');
  await acks(peer);
  const running = assert.rejects(consumer.run(() => {}), { name: 'RetentionError', position: '1-5-0@1' });
  const next = await subscriber(node);
  next.events([6]);
  await running;
  assert.deepEqual([await acks(next), warnings], [['1-5-0'], []]);
});

test('with onRetention, reading continues after the removed events', async (t) => {
  const seen = [];
  const { node, peer, consumer } = await start(t, { name: undefined, onRetention: (e) => seen.push(e.position) }, []);
  peer.fail('LOG_BEGINS_LATER', '1-5-0');
  const reading = consumer.next();
  (await subscriber(node)).events([6]);
  assert.deepEqual([ids(await reading), seen], ['6', ['1-5-0@1']]);
});

test("a replica that loses its share takes a free one, without the old share's positions", async (t) => {
  const { node, peer, consumer } = await start(t, { shares: 2, share: 'any' }, [5]);
  const old = await consumer.next();
  peer.fail('SUBSCRIPTION_IN_USE');
  const next = await subscriber(node);
  assert.deepEqual([next.request.share, next.request.after], [1, '']);
  next.events([2, 6]);
  assert.deepEqual([ids(await consumer.next()), consumer.share], ['26', 1]);
  old.commit();
  await consumer.close();
  assert.deepEqual(await acks(next), []);
});

test('a consumer leaves a stale node only for a current one', async (t) => {
  const { advance, node, peer, consumer, warnings } = await start(t, {}, [1]);
  await consumer.next();
  const stale = { lagMs: 20_000, epoch: 1 };
  peer.send({ events: { heartbeat: stale } });
  assert.equal(await (await node.accept({ freshness: stale })).frame(), undefined);
  assert.match(warnings.join(), /behind its cluster/);
  advance(9000);
  peer.send({ events: { heartbeat: stale } });
  assert.equal((await subscriber(node)).request.after, '1-1-0');
});

test('a pattern that would not select what it says is an error or a warning', async (t) => {
  const { node, warnings } = await start(t, { pattern: { type: ['cancel'] } }, []);
  assert.match(warnings.join(), /matches no cancel/);
  const connect = (pattern) => Consumer.connect({ addresses: node.address, pattern });
  await assert.rejects(connect({ type: ['trade'], symbol: undefined }), /ConfigError.*symbol.*undefined/);
  await assert.rejects(connect({ sequence: [12n] }), /a number instead of a bigint/);
});

for (const after of ['', null]) {
  test(`after: ${JSON.stringify(after)} begins at the first event`, async (t) => {
    assert.ok((await start(t, { after }, [])).peer.request.fromFirst);
  });
}

test("a retried start causes a warning with the node's reason", async (t) => {
  const node = await fakeNode(t);
  const warnings = [];
  const connecting = Consumer.connect({ addresses: node.address, onWarning: (text) => warnings.push(text) });
  (await subscriber(node)).fail('FRAME_TIMEOUT');
  (await subscriber(node)).events([]);
  await (await connecting).close();
  assert.match(warnings.join(), /will retry.*FRAME_TIMEOUT/);
});

test('after: undefined needs a start', async (t) => {
  await assert.rejects(Consumer.connect({ after: undefined }), { name: 'ConfigError', message: /from: 'first'/ });
  assert.ok((await start(t, { after: undefined, from: 'first' }, [])).peer.request.fromFirst);
});
