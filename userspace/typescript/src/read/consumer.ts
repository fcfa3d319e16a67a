// The consumer's public API.
import { ClosedError, ConfigError } from '../errors.js';
import { Cluster } from '../net/cluster.js';
import { type Abortable, signalOf } from '../options.js';
import { onAbort, readSockets, throwIfAborted } from '../wait.js';
import { Member } from './member.js';
import type { Reader } from './reader.js';
import { baseRequest, warnOfCancelType } from './request.js';
import { SingleReader } from './single.js';
import type { Batch, ConsumerOptions } from './types.js';

/** Buffered batches need no I/O, so after this time the consumer lets timers, signals and sockets have their turn. */
const TURN_MS = 10;

/**
 * Reads batches of events in the order of the log, and reconnects by itself.
 *
 * @example
 * const consumer = await Consumer.connect({ profile: 'prod', name: 'billing', group: true, from: 'first' });
 * for await (const batch of consumer) {
 *   await insert(batch.events);
 *   batch.commit();
 * }
 */
export class Consumer implements AsyncIterable<Batch>, AsyncDisposable {
  readonly #reader: Reader;
  readonly #forgetSignal: () => void;
  #isLooping = false;
  #isWaiting = false;
  #isStopped = false;
  #yieldedMs = performance.now();
  #closing: Promise<void> | undefined;

  /** Resolves when the subscription has begun, so the consumer gets every matching event that is sent afterwards. */
  static async connect(options: ConsumerOptions = {}): Promise<Consumer> {
    const request = baseRequest(options);
    const cluster = new Cluster(options, { producer: 'typescript', reads: true });
    warnOfCancelType(request, cluster.warn);
    const reader = options.group
      ? new Member(cluster, request, { ...options })
      : new SingleReader(cluster, await cluster.connect(options.signal), request, { ...options });
    const consumer = new Consumer(reader, options.signal);
    try {
      await reader.begin(options.signal);
      return consumer;
    } catch (error) {
      await consumer.close();
      throw error;
    }
  }

  private constructor(reader: Reader, signal: AbortSignal | undefined) {
    this.#reader = reader;
    this.#forgetSignal = onAbort(signal, () => this.stop());
  }

  /** The share that a consumer without a group reads. With `share: 'any'`, it can change after an outage. */
  get share(): number {
    return this.#reader.share;
  }

  /** Yields batches, which you commit by hand. Leaving the loop in any way closes the consumer. */
  async *[Symbol.asyncIterator](): AsyncGenerator<Batch, void, undefined> {
    if (this.#closing) throw new ClosedError('the consumer is closed');
    if (this.#isLooping) throw new ConfigError('another loop is already reading this consumer');
    this.#isLooping = true;
    try {
      for (let batch = await this.next(); batch; batch = await this.next()) yield batch;
    } finally {
      await this.close();
    }
  }

  /**
   * Calls the handler for one batch at a time, and commits the batch when the handler has finished. If the handler
   * throws, `run` throws that error without a commit. The consumer is closed when `run` ends.
   */
  async run(handler: (batch: Batch) => unknown): Promise<void> {
    for await (const batch of this) {
      await handler(batch);
      if (!this.#closing) batch.commit();
    }
  }

  /**
   * Waits for the next batch. Returns undefined at the end given by `to`, and after `stop` or `close`. Unlike a loop,
   * `next` never closes the consumer, so you can call it again after an abort, or an error with a `position`.
   */
  async next(options?: Abortable): Promise<Batch | undefined> {
    const signal = signalOf(options);
    throwIfAborted(signal);
    if (this.#isWaiting) throw new ConfigError('another call is already waiting for a batch');
    this.#isWaiting = true;
    try {
      return await this.#nextBatch(signal);
    } finally {
      this.#isWaiting = false;
    }
  }

  /** Ends the loop or `run` after the current batch, which can still be committed. Use it for a graceful shutdown. */
  stop(): void {
    this.#isStopped = true;
    this.#reader.changed.notify();
  }

  /** Sends the last commit, and closes the connection. It does not wait for a running handler; `stop` does. */
  close(): Promise<void> {
    this.stop();
    this.#forgetSignal();
    return this.#closing ??= this.#reader.close();
  }

  /** Closes the consumer at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #nextBatch(signal: AbortSignal | undefined): Promise<Batch | undefined> {
    if (performance.now() - this.#yieldedMs >= TURN_MS) {
      await readSockets();
      this.#yieldedMs = performance.now();
      throwIfAborted(signal);
    }
    while (!this.#isStopped) {
      const result = await this.#reader.step(signal);
      if (result === 'end') break;
      if (result) return result;
    }
    return undefined;
  }
}
