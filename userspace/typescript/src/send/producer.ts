// The producer's public API. `send` serializes an event into the Outbox, from which the Link's Session sends it.
import { ClosedError, countEvents, DataError, messageOf, SluiceError, WindowFullError } from '../errors.js';
import { encodeEvent } from '../event/encode.js';
import { SlabWriter } from '../event/slab.js';
import type { EventInput } from '../event/types.js';
import { Cluster } from '../net/cluster.js';
import type { Connection } from '../net/connection.js';
import {
  type Abortable, checkOptions, CONNECT_RULES, either, FLAG, integer, NAME, type Rules, signalOf, word,
} from '../options.js';
import { pb } from '../protobuf.js';
import { Clock, onAbort, throwIfAborted, TICK_MS } from '../wait.js';
import { watchExit } from './exit.js';
import { Link } from './link.js';
import { Outbox } from './outbox.js';
import { Run } from './run.js';
import type { SendSettings } from './session.js';
import type { ProducerOptions, Receipt } from './types.js';

/** The outbox holds the window in flight, and four more windows of waiting calls. */
const WINDOWS_MAX = 5;
const WARNING_INTERVAL_MS = 10_000;
const DURABILITIES = { quorum: pb.Durability.QUORUM, region: pb.Durability.REGION };

const RULES: Rules<ProducerOptions> = {
  ...CONNECT_RULES,
  name: NAME,
  durability: either(word('quorum'), word('region')),
  history: FLAG,
  windowEvents: integer(1),
  windowBytes: integer(1),
  windowBatches: integer(1),
};

/**
 * Sends events over TCP, and retries until each event has a receipt. A producer keeps the process alive only while
 * events are waiting for their receipts.
 *
 * @example
 * const producer = await Producer.connect({ profile: 'prod' });
 * await producer.send({ type: 'trade', source: 'feed', symbol: 'AAPL', price: '187.50', size: 100 });
 * await producer.close();
 */
export class Producer implements AsyncDisposable {
  readonly #cluster: Cluster;
  readonly #settings: SendSettings;
  readonly #link: Link;
  readonly #slabs = new SlabWriter();
  readonly #clock = new Clock(() => this.#tick());
  readonly #outbox = new Outbox((isBusy) => this.#clock.keepProcessAlive(isBusy));
  readonly #forgetExit = watchExit({ isBusy: () => this.pending > 0, describeLoss: () => this.#describeLoss() });
  #warned = { atMs: -Infinity, failures: 0 };
  #closing: Promise<void> | undefined;

  /** Connects to the first node that responds. Fails as soon as every address has failed once. */
  static async connect(options: ProducerOptions = {}): Promise<Producer> {
    checkOptions(options, RULES);
    const run = new Run({ producer: options.name ?? 'typescript', history: options.history });
    const cluster = new Cluster(options, run.hello);
    return new Producer(cluster, await cluster.connect(options.signal), run, options);
  }

  private constructor(cluster: Cluster, connection: Connection, run: Run, options: ProducerOptions) {
    this.#cluster = cluster;
    this.#settings = {
      durability: options.durability ? DURABILITIES[options.durability] : pb.Durability.DURABILITY_UNSPECIFIED,
      windowEvents: options.windowEvents ?? 32_768,
      windowBytes: options.windowBytes ?? 16 * 1024 * 1024,
      windowBatches: options.windowBatches ?? 64,
    };
    this.#link = new Link(cluster, this.#outbox, this.#clock, this.#settings, run);
    void this.#link.run(connection);
  }

  /** The number of events that have no result yet. */
  get pending(): number {
    return this.#outbox.events;
  }

  /** Whether the window is full. A program that does not await its sends should then await `ready`. */
  get isFull(): boolean {
    return this.#holds(1);
  }

  /**
   * Sends an event, or a serialized `sluice.v1.Event`, and resolves when it is stored. Concurrent calls share batches.
   *
   * You may ignore the promise. A failure then causes a warning instead of an unhandled rejection, and makes the next
   * `flush` or `close` fail.
   */
  send(event: EventInput | Uint8Array, options?: Abortable): Promise<Receipt> {
    if (this.#closing) return Promise.reject(closedError()); // a native promise, since no flush will report this
    let delivery;
    try {
      const signal = signalOf(options);
      throwIfAborted(signal);
      if (this.#holds(WINDOWS_MAX)) {
        throw new WindowFullError(`${this.pending} events are waiting for receipts; await ready() before send()`);
      }
      delivery = this.#outbox.add(encodeEvent(event, this.#link.typeNames, this.#slabs), this.#clock.nowMs, signal);
    } catch (cause) {
      return this.#outbox.refuse(cause instanceof SluiceError ? cause : new DataError(messageOf(cause), { cause }));
    }
    this.#link.onQueued();
    return delivery;
  }

  /** Resolves when the window has room. */
  async ready(options?: Abortable): Promise<void> {
    const signal = signalOf(options);
    throwIfAborted(signal);
    while (this.isFull) await this.#outbox.progress.wait(signal);
    if (this.#closing) throw closedError();
  }

  /**
   * Waits for the results of all earlier sends. Throws a `FlushError` if one of them fails meanwhile, or has failed
   * while its promise was ignored. The signal ends only the wait: the events stay queued.
   */
  async flush(options?: Abortable): Promise<void> {
    await this.#outbox.flush(signalOf(options));
  }

  /** Flushes, and closes the connection. The signal gives up the remaining events, which causes a `FlushError`. */
  async close(options?: Abortable): Promise<void> {
    const signal = signalOf(options);
    // Only the first call reports failures, so that `await using` does not repeat an error that the program has caught.
    const closing = this.#closing?.catch(() => {}) ?? this.#outbox.flush().finally(() => this.#release());
    this.#closing = closing;
    const giveUp = () => this.#outbox.failOlderThan(Infinity, closedError);
    if (signal?.aborted) giveUp();
    await closing.finally(onAbort(signal, giveUp));
  }

  /** Closes the producer at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #holds(windows: number): boolean {
    const { windowEvents, windowBytes } = this.#settings;
    return this.#outbox.events >= windows * windowEvents || this.#outbox.bytes >= windows * windowBytes;
  }

  #release(): void {
    this.#link.close();
    this.#clock.stop();
    this.#forgetExit();
  }

  #tick(): void {
    const { nowMs } = this.#clock;
    this.#link.tick();
    // An event's time is that of the previous tick, so one more tick keeps a deadline from passing early.
    this.#outbox.failOlderThan(nowMs - this.#cluster.deadlineMs - TICK_MS, () => this.#link.deadlineError());

    const { unseen } = this.#outbox;
    this.#warned.failures = Math.min(this.#warned.failures, unseen.count);
    if (unseen.count > this.#warned.failures && nowMs - this.#warned.atMs >= WARNING_INTERVAL_MS) {
      this.#warned = { atMs: nowMs, failures: unseen.count };
      this.#cluster.warn(unseen.toError().message);
    }
  }

  #describeLoss(): string | undefined {
    const { events, unseen } = this.#outbox;
    if (events > 0) return `${countEvents(events + unseen.count)} got no receipt`;
    return unseen.count > 0 ? unseen.toError().message : undefined;
  }
}

function closedError(): ClosedError {
  return new ClosedError('the producer is closed');
}
