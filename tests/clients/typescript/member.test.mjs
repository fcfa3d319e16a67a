// A member of a group against a scripted node. An event's id is its log index, and its share is 3.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { fakeNode, load, virtualClock } from './rig.mjs';

const { Consumer } = load('./index.js');

const MISSED = { missed: { message: 'expired', shares: Buffer.of(3) }, last: 8 };
const ids = (batch) => batch.events.map(({ id }) => id).join('');
const send = (peer, ...indexes) => peer.events(indexes, { eventShares: Buffer.alloc(indexes.length, 3) });

function assign(peer, generation) {
  peer.events([], { assignment: { generation, shares: 16, granted: [{ share: 3, after: '0-0-0' }], warning: 'undo' } });
}

async function admit(node, generation) {
  const peer = await node.accept();
  peer.request = (await peer.frame()).subscribe;
  assign(peer, generation);
  return peer;
}

/** The commits and the answers to revocations, until the connection ends. */
async function acks(peer) {
  const seen = [];
  for (let frame = await peer.frame(); frame; frame = await peer.frame()) {
    const { generation, position, revoked } = frame.ack;
    if (generation) seen.push(`${generation} ${revoked ? 'revoked' : position}`);
  }
  return seen;
}

async function start(t, options) {
  virtualClock(t);
  const node = await fakeNode(t);
  const warnings = [];
  const onWarning = (text) => warnings.push(text);
  const [member, peer] = await Promise.all([
    Consumer.connect({ addresses: node.address, name: 'n', group: true, batchEvents: 1, onWarning, ...options }),
    admit(node, 'a'),
  ]);
  t.after(() => member.close());
  return { node, peer, member, warnings };
}

test('onRevoke can commit, and a later commit is only a warning', async (t) => {
  const { peer, member, warnings } = await start(t, { onRevoke: () => first.commit() });
  send(peer, 1);
  send(peer, 2);
  peer.events([], { revoke: true });
  assign(peer, 'b');
  send(peer, 2);
  const first = await member.next();
  const second = await member.next();
  assert.equal((await member.next()).events[0].share, 3);
  second.commit();
  await member.close();
  assert.deepEqual(await acks(peer), ['a 1-1-0', 'a revoked']);
  assert.match(warnings.join(), /^undo,undo,a commit came after/);
  assert.throws(second.commit, { name: 'ClosedError' });
});

test('the position passes missed events only when all batches are committed', async (t) => {
  for (const commits of [false, true]) {
    const { peer, member } = await start(t);
    send(peer, 1);
    peer.events([], MISSED);
    const batch = await member.next();
    await assert.rejects(member.next(), { name: 'RetentionError', shares: [3] });
    if (commits) batch.commit();
    await member.close();
    assert.deepEqual(await acks(peer), commits ? ['a 1-8-0'] : []);
  }
});

test('a lost connection drops the read-ahead, but keeps the commit and a report of missed events', async (t) => {
  const { node, peer, member } = await start(t, { onRevoke: () => batch.commit() });
  send(peer, 1);
  const batch = await member.next();
  send(peer, 2);
  peer.events([], MISSED);
  peer.fail('MEMBER_STALLED');
  await acks(peer);
  await assert.rejects(member.next(), { name: 'RetentionError' });
  const next = member.next();
  const second = await admit(node, 'b');
  const { session, after, group: { generation, committed } } = second.request;
  assert.deepEqual([session, after, generation, committed], [peer.request.session, '', 'a', '1-1-0']);
  send(second, 9);
  assert.equal(ids(await next), '9');
});

test('close delivers a commit whose connection is lost', async (t) => {
  const { node, peer, member } = await start(t);
  send(peer, 1);
  const batch = await member.next();
  peer.socket.end();
  await acks(peer);
  batch.commit();
  const [second] = await Promise.all([admit(node, 'b'), member.close()]);
  assert.equal(second.request.group.committed, '1-1-0');
});

test('a member whose onAssign fails leaves without a commit', async (t) => {
  const { peer, member } = await start(t, { onAssign: () => Promise.reject(new Error('outdated')) });
  peer.events([], { last: 5 });
  await assert.rejects(member.next(), /outdated/);
  assert.deepEqual(await acks(peer), []);
  await assert.rejects(member.next(), /outdated/);
});

test('a batch grows beyond two frames, and its last frame stays unfinished', async (t) => {
  const { peer, member } = await start(t, { batchEvents: 3, batchMs: 200_000 });
  const next = member.next();
  send(peer, 1);
  for (const finished of [1, 2]) {
    send(peer, finished + 1);
    assert.equal(Number((await peer.frame()).ack.finished), finished);
  }
  assert.equal(ids(await next), '123');
  await member.close();
  assert.equal(await peer.frame(), undefined);
});

test('options that exclude a group are named', async (t) => {
  const node = await fakeNode(t);
  const connect = (options) => Consumer.connect({ addresses: node.address, name: 'n', group: true, ...options });
  for (const wrong of [
    { after: '' }, { to: 'now' }, { share: 0 }, { shares: 65 }, { name: undefined }, { onRollback() {} },
    { batchMs: 300_000 }, { onAssign() {}, group: false }, { lastGeneration: '1-2-0' },
  ]) await assert.rejects(connect(wrong), RegExp(`ConfigError.*${Object.keys(wrong)[0]}`));
});
