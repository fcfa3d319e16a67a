// What the unit tests share: the compiled package, a scripted node, a virtual clock and seeded random numbers.
import { on, once } from 'node:events';
import { createRequire } from 'node:module';
import { createServer } from 'node:net';

/** Loads a module of the compiled package. */
export const load = createRequire(new URL('../../../userspace/typescript/dist/', import.meta.url));
export const { pb } = load('./protobuf.js');
const { Reader } = load('protobufjs/minimal.js');

export const trade = (id, fields) => ({ type: 'trade', source: 's', id: String(id), price: '1.5', size: 1, ...fields });

/** Returns a function that gives integers below its argument. */
export function seeded(seed) {
  let state = seed;
  return (limit) => {
    state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
    return Math.floor(state / 2 ** 32 * limit);
  };
}

/** Stops the clients' clocks, and returns a function that advances them. Back-off timers stay real. */
export function virtualClock(t) {
  const timers = new Map();
  let nowMs = 0;
  t.mock.method(performance, 'now', () => nowMs);
  t.mock.method(globalThis, 'clearInterval', (timer) => timers.delete(timer));
  t.mock.method(globalThis, 'setInterval', (callback) => {
    const timer = { ref: () => timer, unref: () => timer };
    timers.set(timer, callback);
    return timer;
  });
  return (ms, stepMs = 100) => {
    for (let left = ms; left > 0; left -= stepMs) {
      nowMs += stepMs;
      for (const callback of timers.values()) callback();
    }
  };
}

/** The node's side of a connection. */
class Peer {
  #input = Buffer.alloc(0);

  constructor(socket) {
    this.socket = socket.setNoDelay().on('error', () => {});
    this.chunks = on(socket, 'data', { close: ['close'] });
  }

  send(frame) {
    this.socket.write(pb.ServerFrame.encodeDelimited(frame).finish());
  }

  /** Returns the client's next frame, or undefined when the connection has ended. */
  async frame() {
    for (;;) {
      const reader = Reader.create(this.#input);
      try {
        const frame = pb.ClientFrame.decodeDelimited(reader);
        this.#input = this.#input.subarray(reader.pos);
        return frame;
      } catch {
        const { done, value } = await this.chunks.next();
        if (done) return undefined;
        this.#input = Buffer.concat([this.#input, ...value]);
      }
    }
  }

  /** Returns the next batch. Its `answer` takes a reason or 0 for each event, and accepts all by default. */
  async batch() {
    const { request, batch: { events } } = (await this.frame()).batch;
    const answer = (...reasons) => {
      const exceptions = reasons.flatMap((reason, position) => reason ? { position, reason: pb.Reason[reason] } : []);
      const counts = { accepted: events.length - exceptions.length, refused: exceptions.length };
      this.send({ receipt: { request, epoch: 1, index: 7, durability: 1, exceptions, ...counts } });
    };
    return { request, events, answer, ids: events.map((event) => String(pb.Event.decode(event).id)).join('') };
  }

  /** Sends one event for each log index, with the index as its id. */
  events(indexes, { last = indexes.at(-1), ...fields } = {}) {
    const events = indexes.map((index) => pb.Event.encode({
      type: 1, id: Buffer.from(String(index)), trade: {}, enrichment: { ingestionId: `1-${index}-0` },
    }).finish());
    this.send({ events: { events, position: last && `1-${last}-0`, epoch: 1, ...fields } });
  }

  fail(code, position) {
    this.send({ error: { code: pb.ErrorCode[`ERROR_${code}`], message: code, position } });
  }
}

/** Listens on a free port until the test ends. `accept` welcomes the next client. */
export async function fakeNode(t) {
  const sockets = [];
  const server = createServer((socket) => sockets.push(socket)).listen(0, '127.0.0.1');
  const arrivals = on(server, 'connection');
  await once(server, 'listening');
  t.after(() => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
  return {
    address: `127.0.0.1:${server.address().port}`,
    async accept(welcome) {
      const peer = new Peer((await arrivals.next()).value[0]);
      peer.hello = (await peer.frame()).hello;
      peer.send({ welcome: { protocol: 1, knowsCancels: true, epoch: 1, freshness: { epoch: 1 }, ...welcome } });
      return peer;
    },
  };
}
