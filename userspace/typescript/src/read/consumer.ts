// The consumer's public API. A Subscription fills the Inbox, from which this class takes batches.
import { setImmediate } from 'node:timers/promises';
import { ClosedError, ConfigError, RetentionError, RollbackError } from '../errors.js';
import { Cluster } from '../net/cluster.js';
import { type Abortable, signalOf } from '../options.js';
import type { pb } from '../protobuf.js';
import { onAbort, throwIfAborted } from '../wait.js';
import { Inbox } from './inbox.js';
import { baseRequest, warnOfCancelType } from './request.js';
import { isInterruption, Subscription } from './subscription.js';
import type { Batch, ConsumerOptions } from './types.js';

/** Buffered batches need no I/O, so after this time the consumer lets timers, signals and sockets have their turn. */
const TURN_MS = 10;

/**
 * Reads batches of events in the order of the log, and reconnects by itself.
 *
 * @example
 * const consumer = await Consumer.connect({ profile: 'prod', name: 'billing', from: 'first' });
 * for await (const batch of consumer) {
 *   await insert(batch.events);
 *   batch.commit();
 * }
 */
export class Consumer implements AsyncIterable<Batch>, AsyncDisposable {
  readonly #options: ConsumerOptions;
  readonly #inbox: Inbox;
  readonly #subscription: Subscription;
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
    const connection = await cluster.connect(options.signal);
    const consumer = new Consumer(cluster, request, { ...options });
    const subscription = consumer.#subscription;
    try {
      subscription.start(connection);
      while (!subscription.hasBegun) {
        if (subscription.error) throw subscription.error;
        await subscription.changed.wait(options.signal);
      }
      return consumer;
    } catch (error) {
      await consumer.close();
      throw error;
    }
  }

  private constructor(cluster: Cluster, request: pb.ISubscribe, options: ConsumerOptions) {
    this.#options = options;
    this.#inbox = new Inbox(options.after ?? undefined, options.batchEvents ?? 1000);
    this.#subscription = new Subscription(cluster, this.#inbox, request, options);
    this.#forgetSignal = onAbort(options.signal, () => this.stop());
  }

  /** The share that the consumer reads. With `share: 'any'`, it can change after an outage. */
  get share(): number {
    return this.#subscription.share;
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
   * `next` never closes the consumer, so you can call it again after an abort, a rollback or a `RetentionError`.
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
    this.#subscription.changed.notify();
  }

  /** Sends the last commit, and closes the connection. It does not wait for a running handler; `stop` does. */
  close(): Promise<void> {
    this.stop();
    this.#forgetSignal();
    return this.#closing ??= this.#subscription.close();
  }

  /** Closes the consumer at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #nextBatch(signal: AbortSignal | undefined): Promise<Batch | undefined> {
    const subscription = this.#subscription;
    if (performance.now() - this.#yieldedMs >= TURN_MS) {
      await setImmediate();
      this.#yieldedMs = performance.now();
      throwIfAborted(signal);
    }
    while (!this.#isStopped) {
      subscription.start();
      const { oldestMs } = this.#inbox;
      if (oldestMs !== undefined) {
        const leftMs = oldestMs + (this.#options.batchMs ?? 0) - performance.now();
        if (leftMs <= 0 || this.#inbox.hasFullBatch || !subscription.isFlowing) return this.#takeBatch();
        const timer = setTimeout(() => subscription.changed.notify(), leftMs);
        await subscription.changed.wait(signal).finally(() => clearTimeout(timer));
      } else if (subscription.error) {
        await this.#report(subscription.error);
      } else if (subscription.hasEnded) {
        break;
      } else {
        await subscription.changed.wait(signal);
      }
    }
    return undefined;
  }

  #takeBatch(): Batch {
    const { events, mark } = this.#inbox.take();
    this.#subscription.sync();
    const commit = () => {
      if (!this.#options.name) return;
      if (this.#closing) throw new ClosedError('the consumer is closed; commit before the loop ends');
      this.#inbox.commit(mark);
      this.#subscription.sync();
    };
    return { events, position: mark.position, commit };
  }

  async #report(error: unknown): Promise<void> {
    const { onRollback, onRetention } = this.#options;
    if (isInterruption(error)) this.#subscription.pass(error);
    if (error instanceof RollbackError && onRollback) await onRollback(error);
    else if (error instanceof RetentionError && onRetention) await onRetention(error);
    else throw error;
  }
}
