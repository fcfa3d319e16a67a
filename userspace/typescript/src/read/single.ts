// Reads without a group. A Subscription fills the Inbox in the background, and this class takes batches from it.
import { ClosedError, RetentionError, RollbackError, WithdrawalError } from '../errors.js';
import type { Cluster } from '../net/cluster.js';
import type { Connection } from '../net/connection.js';
import type { pb } from '../protobuf.js';
import type { Condition } from '../wait.js';
import { Inbox, type Notice } from './inbox.js';
import type { Reader } from './reader.js';
import { BATCH_EVENTS } from './request.js';
import { isInterruption, Subscription } from './subscription.js';
import type { Batch, ConsumerOptions } from './types.js';

export class SingleReader implements Reader {
  readonly changed: Condition;
  readonly #inbox: Inbox;
  readonly #subscription: Subscription;
  #isClosed = false;

  constructor(
    cluster: Cluster,
    private readonly first: Connection,
    request: pb.ISubscribe,
    private readonly options: ConsumerOptions,
  ) {
    this.#inbox = new Inbox(options.after ?? undefined, options.batchEvents ?? BATCH_EVENTS);
    this.#subscription = new Subscription(cluster, this.#inbox, request, options);
    this.changed = this.#subscription.changed;
  }

  get share(): number {
    return this.#subscription.share;
  }

  async begin(signal: AbortSignal | undefined): Promise<void> {
    const subscription = this.#subscription;
    subscription.start(this.first);
    while (!subscription.hasBegun) {
      if (subscription.error) throw subscription.error;
      await this.changed.wait(signal);
    }
  }

  async step(signal: AbortSignal | undefined): Promise<Batch | 'end' | undefined> {
    const subscription = this.#subscription;
    subscription.start();
    const { oldestMs, notice } = this.#inbox;
    if (notice) {
      await this.#undo(notice);
    } else if (oldestMs !== undefined) {
      const leftMs = oldestMs + (this.options.batchMs ?? 0) - performance.now();
      if (leftMs <= 0 || this.#inbox.hasFullBatch || !subscription.isFlowing) return this.#takeBatch();
      await this.changed.waitAtMost(leftMs, signal);
    } else if (subscription.error) {
      await this.#report(subscription.error);
    } else if (subscription.hasEnded) {
      return 'end';
    } else {
      await this.changed.wait(signal);
    }
    return undefined;
  }

  close(): Promise<void> {
    this.#isClosed = true;
    return this.#subscription.close();
  }

  #takeBatch(): Batch {
    const { events, mark } = this.#inbox.take();
    this.#subscription.sync();
    const commit = () => {
      if (!this.options.name) return;
      if (this.#isClosed) throw new ClosedError('the consumer is closed; commit before the loop ends');
      this.#inbox.commit(mark);
      this.#subscription.sync();
    };
    return { events, position: mark.position, commit };
  }

  /** If the handler throws, the notice stays, and is not committed. */
  async #undo(notice: Notice): Promise<void> {
    const { withdrawal, position } = notice;
    const handler = withdrawal.spans.length > 0 ? this.options.onWithdrawal : undefined;
    await handler?.(withdrawal);
    this.#inbox.passNotice(notice);
    this.#subscription.sync();
    if (!handler) throw new WithdrawalError(withdrawal.message, withdrawal.number, position);
  }

  async #report(error: unknown): Promise<void> {
    const { onRollback, onRetention } = this.options;
    if (isInterruption(error)) this.#subscription.pass(error);
    if (error instanceof RollbackError && onRollback) await onRollback(error);
    else if (error instanceof RetentionError && onRetention) await onRetention(error);
    else throw error;
  }
}
