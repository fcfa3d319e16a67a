// Translates the conformance suite's commands into calls of the installed package; see tests/clients/README.md.
import { appendFileSync, existsSync } from 'node:fs';
import { createInterface } from 'node:readline';
import { setTimeout } from 'node:timers/promises';
import { inspect } from 'node:util';
import { AbortError, Consumer, FlushError, Producer, SluiceError, UdpSender } from '@sluice/client';

const members = new Map();
let client;
let batch;
let flood;

function connectOptions({ profile, addresses, ca, cert, key, token_file, deadline_ms }) {
  return { profile, addresses, ca, cert, key, tokenFile: token_file, deadlineMs: deadline_ms };
}

function withdrawalOptions({ withdrawals, journal }) {
  if (withdrawals !== 'undo') return { ignoreWithdrawals: withdrawals === 'ignore' };
  const onWithdrawal = ({ number, spans }) => appendFileSync(journal, `${JSON.stringify({
    withdrawn: number, spans: spans.map((s) => [s.firstIndex, s.firstSlot, s.lastIndex, s.lastSlot]),
  })}\n`);
  return { onWithdrawal };
}

function toEvent({ hex, time_ns, ...fields }) {
  if (hex !== undefined) return Buffer.from(hex, 'hex');
  return { type: 'trade', timestamp: time_ns && BigInt(time_ns), ...fields };
}

function fromEvent({ source, id, symbol, timestamp, price, size, bytes }) {
  return { source, id, symbol, time_ns: String(timestamp), price, size, hex: Buffer.from(bytes).toString('hex') };
}

function describe(error) {
  const cause = error instanceof FlushError ? error.cause : error;
  return {
    error: cause instanceof SluiceError ? cause.name.replace(/Error$/, '') : 'Other',
    message: error.message,
    position: cause.position,
    reason: cause.reason,
    maybe_stored: cause.mayBeStored,
  };
}

async function generate(source, progress) {
  while (progress.taken < progress.limit) {
    const i = progress.taken++;
    client.send({ type: 'trade', source, id: String(i), symbol: 'AAPL', price: (18700 + i % 100) / 100, size: 100 });
    if (client.isFull) await client.ready();
  }
  await client.flush();
}

async function runMember(command, signal) {
  const { journal, name, pattern, shares, batch_events: batchEvents, batch_ms: batchMs, commit = 'batch' } = command;
  const write = (line) => appendFileSync(journal, `${JSON.stringify(line)}\n`);
  let last;
  try {
    const member = await Consumer.connect({
      ...connectOptions(command), name, pattern, shares, batchEvents, batchMs, signal,
      ...withdrawalOptions(command),
      group: true,
      from: command.from_first ? 'first' : undefined,
      memberName: command.member_name,
      stallMs: command.stall_s && command.stall_s * 1000,
      onAssign: ({ generation, ...rest }) => write({ assign: generation, ...rest }),
      onRetention: (error) => write({ ...describe(error), shares: error.shares }),
      onRevoke({ generation }) {
        write({ revoke: generation });
        if (commit === 'revoke') last?.commit();
      },
    });
    for await (last of member) {
      write({ events: last.events.map(({ share, id }) => ({ share, id })) });
      while (existsSync(`${journal}.block`)) await setTimeout(20);
      if (commit === 'batch') last.commit();
    }
  } catch (error) {
    if (!(error instanceof AbortError)) write(describe(error));
  }
}

const commands = {
  async producer(command) {
    const { durability, window_events: windowEvents } = command;
    client = await Producer.connect({ ...connectOptions(command), durability, windowEvents });
  },

  async send({ events, callers = 1 }) {
    const promises = [];
    await Promise.all(Array.from({ length: callers }, async (_, caller) => {
      for (let i = caller; i < events.length; i += callers) {
        await client.ready();
        promises[i] = client.send(toEvent(events[i]));
      }
    }));
    const results = await Promise.allSettled(promises);
    return {
      accepted: results.filter(({ value }) => value?.duplicate === false).length,
      duplicates: results.filter(({ value }) => value?.duplicate).length,
      failed: results.flatMap(({ reason }, index) => reason ? { index, ...describe(reason) } : []),
    };
  },

  queue({ events }) {
    for (const event of events) client.send(toEvent(event));
  },

  flood({ source }) {
    flood = { taken: 0, limit: Infinity };
    flood.failure = generate(source, flood).catch(describe);
  },

  taken: () => ({ taken: flood.taken }),

  async drain() {
    flood.limit = 0;
    return await flood.failure ?? { taken: flood.taken };
  },

  bench: ({ source, count }) => generate(source, { taken: 0, limit: count }),

  async udp({ address, events, stay }) {
    const sender = await UdpSender.connect({ address });
    for (const event of events) sender.send(toEvent(event));
    if (!stay) await sender.close();
  },

  async consumer(command) {
    const { name, pattern, after, shares, share, batch_events: batchEvents, batch_ms: batchMs } = command;
    client = await Consumer.connect({
      ...connectOptions(command), name, pattern, shares, share, batchEvents, batchMs,
      ...after !== undefined && { after },
      from: command.from_first ? 'first' : undefined,
      ...withdrawalOptions(command),
      waitForName: command.wait,
    });
  },

  async read() {
    batch = await client.next();
    return { events: batch.events.map(fromEvent), position: batch.position };
  },

  async inspect() {
    const { events } = await client.next();
    const blank = { id: '', ingestionId: '', position: '', receiveTime: 0n, recordTime: 0n, bytes: undefined };
    return { events: events.map((event) => inspect({ ...event, ...blank }, { depth: null, sorted: true })) };
  },

  commit: () => batch.commit(),

  async handle({ fail_at }) {
    const ids = [];
    const planned = new Error('the handler fails as planned');
    await client.run(({ events }) => {
      if (events.some(({ id }) => id === fail_at)) throw planned;
      ids.push(...events.map(({ id }) => id));
    }).catch((error) => {
      if (error !== planned) throw error;
    });
    return { ids };
  },

  async work(command) {
    await commands.consumer(command);
    process.once('SIGTERM', () => client.stop());
    let handled = 0;
    await client.run(({ events }) => {
      if (handled === 0) process.kill(process.pid, 'SIGTERM');
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, command.busy_ms);
      handled += events.length;
    });
    return { handled };
  },

  join(command) {
    const stop = new AbortController();
    members.set(command.journal, { stop, ended: runMember(command, stop.signal) });
  },

  leave({ journal }) {
    const { stop, ended } = members.get(journal);
    stop.abort();
    return ended;
  },

  close: () => client?.close(),
};

for await (const line of createInterface(process.stdin)) {
  const command = JSON.parse(line);
  try {
    console.log(JSON.stringify(await commands[command.op](command) ?? {}));
  } catch (error) {
    console.log(JSON.stringify(describe(error)));
  }
}
process.exit();
