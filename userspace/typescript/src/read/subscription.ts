// Fills a consumer's inbox from one Stream after another: reconnects, waits for the name, and chooses a share.
import {
  AbortError, AuthError, InUseError, messageOf, RequestError, RetentionError, RollbackError, UnavailableError,
} from '../errors.js';
import { comparePositions, formatPosition, parsePosition } from '../event/position.js';
import type { Cluster } from '../net/cluster.js';
import type { Connection } from '../net/connection.js';
import { type pb, toNumber } from '../protobuf.js';
import { abortable, backoffMs, Clock, Condition, sleep } from '../wait.js';
import type { Inbox } from './inbox.js';
import { requestAfter } from './request.js';
import { Stream } from './stream.js';
import type { ConsumerOptions } from './types.js';

/** The name of a program that has just ended is free after one or two seconds. */
const NAME_GRACE_MS = 5000;
const CLOSE_MS_MAX = 5000;

export type Interruption = RollbackError | RetentionError;

export function isInterruption(error: unknown): error is Interruption {
  return error instanceof RollbackError || error instanceof RetentionError;
}

export class Subscription {
  /** A node has accepted the subscription at least once. */
  hasBegun = false;
  /** Why reading has stopped. The program gets this error after the inbox's events. */
  error: unknown;
  share: number;
  /** Is notified of each frame, each lost connection and each error. */
  readonly changed = new Condition();

  #stream: Stream | undefined;
  #isRunning = false;
  #failures = 0;
  #lastFailure: unknown;
  /** The starts of the deadlines for the first frame and for refused credentials. */
  #unansweredSinceMs = 0;
  #refusedSinceMs: number | undefined;
  readonly #clock = new Clock(() => this.#tick());
  readonly #stopped = new AbortController();

  constructor(
    private readonly cluster: Cluster,
    private readonly inbox: Inbox,
    private readonly request: pb.ISubscribe,
    private readonly options: ConsumerOptions,
  ) {
    this.share = typeof options.share === 'number' ? options.share : 0;
  }

  get hasEnded(): boolean {
    return this.#stream?.hasEnded ?? false;
  }

  /** More events can arrive on the current connection. */
  get isFlowing(): boolean {
    return this.#stream?.connection.isOpen === true && !this.hasEnded;
  }

  /** Starts reading, unless the subscription is running, has ended or has an error. */
  start(first?: Connection): void {
    if (this.#isRunning || this.hasEnded || this.error) return;
    this.#isRunning = true;
    void this.#run(first).catch((error: unknown) => {
      this.error ??= error;
      this.#isRunning = false;
      this.changed.notify();
    });
  }

  /** Moves past a rollback or removed events, when the program gets the error. */
  pass(error: Interruption): void {
    this.error = undefined;
    if (error instanceof RollbackError) this.inbox.restartAt(error.position);
    else this.inbox.skipTo(error.position);
  }

  /** Applies a change of the inbox to the connection. */
  sync(): void {
    if (this.inbox.isFull) this.#stream?.finder.noteBacklog(this.#clock.nowMs);
    this.#stream?.connection.setPaused(this.inbox.isFull);
    this.#stream?.acknowledge(this.inbox.committed);
  }

  /** Sends the last commit, and closes the connection. A lost commit only repeats events, so it is a warning. */
  async close(): Promise<void> {
    this.#stopped.abort();
    this.#clock.stop();
    this.#warnOfUndelivered(this.error);
    const { committed } = this.inbox;
    try {
      if (this.request.name && committed && !(this.error instanceof RollbackError)) await this.#finish(committed);
    } catch (error) {
      const why = error instanceof AbortError ? 'no node has responded' : messageOf(error);
      this.cluster.warn(`the last commit may be lost, so events may be delivered again: ${why}`);
    } finally {
      this.#stream?.connection.close();
    }
  }

  async #finish(committed: string): Promise<void> {
    const timeout = AbortSignal.timeout(CLOSE_MS_MAX);
    if (!this.#stream?.hasAcknowledged(committed)) {
      this.#stream?.connection.close();
      const connection = await this.cluster.connect(timeout);
      const request = { ...requestAfter(this.request, this.share, committed), heartbeatMs: 0 };
      await abortable(new Promise<void>((resolve, reject) => {
        this.#stream = new Stream(connection, request, this.cluster, this.#clock, () => {
          this.#stream?.acknowledge(committed);
          if (this.#stream?.hasAcknowledged(committed)) resolve();
        });
        void connection.closed.then(reject);
      }), timeout);
    }
    if (this.#stream) this.#warnOfUndelivered(await abortable(this.#stream.connection.finish(), timeout));
  }

  /** A node reports these errors only once for a name, so the next run of the program would not get them. */
  #warnOfUndelivered(error: unknown): void {
    if (isInterruption(error)) this.cluster.warn(`the consumer closes before it has reported: ${error.message}`);
  }

  async #run(first: Connection | undefined): Promise<void> {
    const { signal } = this.#stopped;
    let next = first;
    let share = this.share;
    while (!signal.aborted && !this.hasEnded) {
      next ??= await this.cluster.connect(signal).catch((error: unknown) => this.#judge(error));
      if (signal.aborted) break;
      if (next) {
        const stream = this.#subscribe(next, share);
        const reason = await stream.connection.closed;
        next = stream.finder.stop();
        if (this.request.name && !isInterruption(reason) && this.inbox.oldestMs !== undefined) {
          this.inbox.dropReadAhead(); // a standby may take the name, even if this consumer reaches no node
          stream.hasEnded = false;
        }
        this.changed.notify();
        if (signal.aborted || stream.hasEnded) continue;
        if (isInterruption(reason)) this.#interrupt(reason, stream.connection, share);
        else this.#judge(reason);

        const isInUse = reason instanceof InUseError;
        if (!isInUse && !next) this.cluster.avoid(stream.connection);
        share = isInUse && this.options.share === 'any' ? (share + 1) % (this.options.shares ?? 1) : this.share;
      }
      if (!next && share === this.share) await sleep(backoffMs(++this.#failures), signal);
    }
    next?.close();
  }

  #subscribe(connection: Connection, share: number): Stream {
    this.inbox.dropReadAhead();
    const request = requestAfter(this.request, share, share === this.share ? this.inbox.delivered : undefined);
    this.#stream = new Stream(connection, request, this.cluster, this.#clock, (events, position, withdrawal) => {
      this.#begin(share);
      if (withdrawal) this.inbox.addNotice(withdrawal, position);
      else this.inbox.add(events, position);
      this.sync();
      this.changed.notify();
    });
    return this.#stream;
  }

  #begin(share: number): void {
    if (share !== this.share) this.inbox.restartAt(undefined);
    this.share = share;
    this.hasBegun = true;
    this.#failures = 0;
    this.#lastFailure = this.#refusedSinceMs = undefined;
  }

  /** Throws the node's error with an epoch in its position, unless the error does not concern the program. */
  #interrupt(error: Interruption, connection: Connection, share: number): void {
    if (share !== this.share || !this.hasBegun) this.#begin(share);
    const { id, epoch } = parsePosition(this.inbox.received ?? '');
    // The events that a rollback leaves may still be in doubt, so they keep the epoch in which they were read.
    if (error instanceof RollbackError) throw new RollbackError(error.message, formatPosition(error.position, epoch));
    if (error.position && comparePositions(error.position, id) < 0) return; // only the name's position was that old
    const position = formatPosition(error.position, toNumber(connection.welcome.epoch) || epoch);
    throw new RetentionError(error.message, position);
  }

  /** Throws the failure if it ends the subscription. Otherwise, warns once for each kind of failure. */
  #judge(failure: unknown): undefined {
    if (this.#stopped.signal.aborted) return;
    const { nowMs } = this.#clock;
    const isPatient = this.hasBegun || this.options.waitForName === true || this.options.share === 'any';
    if (failure instanceof RequestError) throw failure;
    if (failure instanceof InUseError) {
      if (!isPatient && nowMs >= Math.min(NAME_GRACE_MS, this.cluster.deadlineMs)) throw failure;
      this.#unansweredSinceMs = isPatient ? Infinity : nowMs; // a spare outlasts outages, as a running consumer does
    }
    this.#refusedSinceMs = failure instanceof AuthError ? this.#refusedSinceMs ?? nowMs : undefined;
    if (nowMs - (this.#refusedSinceMs ?? nowMs) >= this.cluster.deadlineMs) throw failure;
    const isInGrace = failure instanceof InUseError && !isPatient;
    if (!isInGrace && failure?.constructor !== this.#lastFailure?.constructor) {
      this.cluster.warn(`the consumer will retry: ${messageOf(failure)}`);
    }
    this.#lastFailure = failure;
  }

  #tick(): void {
    const { nowMs } = this.#clock;
    if (this.inbox.isFull) {
      this.#stream?.finder.noteBacklog(nowMs);
      this.#stream?.probe();
    }
    if (this.hasBegun || this.error || nowMs - this.#unansweredSinceMs <= this.cluster.deadlineMs) return;
    const why = messageOf(this.#lastFailure ?? 'the node has no leader, or does not respond');
    this.error = this.#lastFailure instanceof AuthError || this.#lastFailure instanceof InUseError
      ? this.#lastFailure
      : new UnavailableError(`the subscription did not begin within ${this.cluster.deadlineMs} ms: ${why}`);
    this.changed.notify();
  }
}
