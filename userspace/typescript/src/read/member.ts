// A member of a consumer group, by the rules of docs/reference/group-protocol.md.
//
// Only `step` handles frames and begins attempts to join. So the callbacks run between two batches, and a program that
// hangs does not take new shares.
import { ok as assert } from 'node:assert';
import {
  AbortError, AuthError, ClosedError, messageOf, RequestError, RetentionError, UnavailableError, WithdrawalError,
} from '../errors.js';
import { parsePosition } from '../event/position.js';
import type { Cluster } from '../net/cluster.js';
import type { Connection } from '../net/connection.js';
import type { pb } from '../protobuf.js';
import { abortable, backoffMs, Clock, Condition, readSockets, sleep, TICK_MS } from '../wait.js';
import { type Frame, MemberLink } from './member-link.js';
import type { Reader } from './reader.js';
import type { Assignment, Batch, ConsumerOptions, Withdrawal } from './types.js';

const CLOSE_MS_MAX = 5000;

/** The member's progress in one assignment that has shares. */
interface Progress {
  assignment: Assignment;
  state: 'reading' | 'revoking' | 'ended';
  /** The position up to which the program has got all events, and the ingestion id of the last commit. */
  delivered: string;
  committed: string;
  deliveredBatches: number;
  committedBatches: number;
}

export class Member implements Reader {
  readonly share = 0;
  readonly changed = new Condition();
  /** Of the latest assignment that had shares. */
  #progress: Progress | undefined;
  #link: MemberLink | undefined;
  /** A connection for the next attempt to join. */
  #nextConnection: Connection | undefined;
  #isAttempting = false;
  #isClosed = false;
  /** Why the member has ended. */
  #fatal: { error: unknown } | undefined;
  #failures = 0;
  #lastFailure: unknown;
  #refusedSinceMs: number | undefined;
  readonly #clock = new Clock();
  readonly #stopped = new AbortController();

  constructor(
    private readonly cluster: Cluster,
    private readonly request: pb.ISubscribe,
    private readonly options: ConsumerOptions,
  ) {}

  async begin(signal: AbortSignal | undefined): Promise<void> {
    const { deadlineMs } = this.cluster;
    this.#nextConnection = await this.#connect(signal);
    while (!this.#link?.hasJoined) {
      if (this.#fatal) throw this.#fatal.error;
      if (this.#lastFailure instanceof AuthError) throw this.#lastFailure;
      if (this.#clock.nowMs > deadlineMs) {
        const why = messageOf(this.#lastFailure ?? 'the node has no leader, or does not respond');
        throw new UnavailableError(`the member did not join within ${deadlineMs} ms: ${why}`);
      }
      void this.#attempt();
      await this.changed.waitAtMost(TICK_MS, signal);
    }
  }

  async step(signal: AbortSignal | undefined): Promise<Batch | undefined> {
    const link = this.#link;
    if (link && !link.connection.isOpen) {
      await this.#dropLink(link);
      return undefined;
    }
    if (this.#fatal) throw this.#fatal.error;
    void this.#attempt();
    link?.askForMore();
    const frame = link?.frames[0];
    const leftMs = frame && link.canGrow ? frame.arrivedMs + (this.options.batchMs ?? 0) - performance.now() : 0;
    if (frame && leftMs <= 0) {
      link.frames.shift();
      if (frame.events.length > 0) return this.#deliver(frame);
      await this.#handle(frame, link);
    } else {
      await (frame ? this.changed.waitAtMost(leftMs, signal) : this.changed.wait(signal));
    }
    return undefined;
  }

  async close(): Promise<void> {
    this.#stopped.abort();
    this.#clock.stop();
    try {
      await readSockets(); // reveals a connection that has ended during the last batch
      await this.#revoke();
    } finally {
      this.#isClosed = true;
      await this.#leave();
    }
  }

  async #handle(frame: Frame, link: MemberLink): Promise<void> {
    if (frame.assignment) {
      await this.#assign(frame.assignment);
    } else if (frame.revoke) {
      await this.#revoke();
      link.connection.send({ ack: { generation: this.#progress?.assignment.generation, revoked: true } });
    } else if (frame.withdrawal) {
      await this.#undo(frame.withdrawal, frame.position);
    } else {
      try {
        if (frame.missed) await this.#reportMissed(frame);
      } finally {
        this.#pass(frame.position);
      }
    }
  }

  async #assign({ generation, shares, granted, warning }: pb.IAssignment): Promise<void> {
    const assignment = {
      generation: generation ?? '',
      shares: shares ?? 0,
      granted: (granted ?? []).map(({ share, after, rollback }) => ({
        share: share ?? 0, after: after ?? '', rollback: rollback ?? false,
      })),
    };
    if (warning && !this.options.onAssign) this.cluster.warn(warning);
    await this.#revoke();
    await this.#call(this.options.onAssign, assignment);
    if (!generation) return;
    this.#progress = {
      assignment, state: 'reading', delivered: '', committed: '', deliveredBatches: 0, committedBatches: 0,
    };
  }

  /** Ends the current assignment, if there is one. */
  async #revoke(): Promise<void> {
    const progress = this.#progress;
    if (progress?.state !== 'reading') return;
    progress.state = 'revoking';
    try {
      await this.#call(this.options.onRevoke, progress.assignment);
    } finally {
      progress.state = 'ended';
    }
  }

  /** A callback that fails ends the member, because the program's results may not match its shares. */
  async #call<T>(callback: ((argument: T) => unknown) | undefined, argument: T): Promise<void> {
    try {
      await callback?.(argument);
    } catch (error) {
      this.#fatal = { error };
      this.#stopped.abort();
      await this.#leave();
      throw error;
    }
  }

  async #undo(withdrawal: Withdrawal, position: string): Promise<void> {
    const handler = withdrawal.spans.length > 0 ? this.options.onWithdrawal : undefined;
    await this.#call(handler, withdrawal);
    this.#pass(position);
    if (!handler) throw new WithdrawalError(withdrawal.message, withdrawal.number, position);
  }

  async #reportMissed({ missed, position }: Frame): Promise<void> {
    const error = new RetentionError(missed?.message ?? '', position, [...missed?.shares ?? []]);
    if (!this.options.onRetention) throw error;
    await this.options.onRetention(error);
  }

  #deliver({ events, position }: Frame): Batch {
    const progress = this.#progress;
    assert(progress?.state === 'reading', 'the node sent events outside an assignment');
    const serial = ++progress.deliveredBatches;
    progress.delivered = position;
    const commit = () => {
      if (this.#isClosed) throw new ClosedError('the consumer is closed; commit before the loop ends');
      if (serial <= progress.committedBatches) return;
      if (progress.state === 'ended') {
        this.cluster.warn('a commit came after the end of its assignment, so its events are delivered again');
        return;
      }
      progress.committedBatches = serial;
      this.#commit(progress, serial === progress.deliveredBatches ? progress.delivered : position);
    };
    return { events, position, commit };
  }

  /** Moves past a part of the log that has no events for this member. */
  #pass(position: string): void {
    const progress = this.#progress;
    if (progress?.state !== 'reading' || !position) return;
    progress.delivered = position;
    if (progress.committedBatches === progress.deliveredBatches) this.#commit(progress, position);
  }

  #commit(progress: Progress, position: string): void {
    progress.committed = parsePosition(position).id;
    this.#link?.connection.send({ ack: { generation: progress.assignment.generation, position: progress.committed } });
  }

  /** Takes one step after a lost connection. The queued events come again, but a report of missed events may not. */
  async #dropLink(link: MemberLink): Promise<void> {
    const frame = link.frames.shift();
    if (frame?.missed) await this.#reportMissed(frame);
    if (frame) return;
    await this.#revoke();
    if (this.#link === link) this.#link = undefined;
  }

  /** Joins once, and lasts until that connection ends. Does nothing while an earlier attempt lasts. */
  async #attempt(): Promise<void> {
    if (this.#isAttempting) return;
    this.#isAttempting = true;
    const { signal } = this.#stopped;
    try {
      if (!this.#nextConnection) await sleep(backoffMs(++this.#failures), signal);
      const connection = await this.#connect(signal);
      if (signal.aborted) return connection.close();
      const link = this.#join(connection);
      const reason = await connection.closed;
      this.#nextConnection = link.finder.stop();
      if (!this.#nextConnection) this.cluster.avoid(connection);
      if (link.hasJoined) {
        this.#failures = 0;
        this.#lastFailure = this.#refusedSinceMs = undefined;
      }
      this.#judge(reason);
    } catch (error) {
      this.#judge(error);
    } finally {
      this.#isAttempting = false;
      this.changed.notify();
    }
  }

  async #connect(signal: AbortSignal | undefined): Promise<Connection> {
    const ready = this.#nextConnection;
    this.#nextConnection = undefined;
    return ready?.isOpen ? ready : await this.cluster.connect(signal);
  }

  #join(connection: Connection): MemberLink {
    const { assignment, committed } = this.#progress ?? {};
    const generation = assignment?.generation ?? this.options.lastGeneration;
    const request = { ...this.request, group: { ...this.request.group, generation, committed } };
    this.#link = new MemberLink(connection, request, this.cluster, this.#clock, () => this.changed.notify());
    void connection.closed.then(() => this.changed.notify());
    return this.#link;
  }

  /** Ends the member if no retry can help. Otherwise, warns once for each kind of failure. */
  #judge(failure: unknown): void {
    if (this.#stopped.signal.aborted) return;
    const { nowMs } = this.#clock;
    this.#refusedSinceMs = failure instanceof AuthError ? this.#refusedSinceMs ?? nowMs : undefined;
    if (failure instanceof RequestError || nowMs - (this.#refusedSinceMs ?? nowMs) >= this.cluster.deadlineMs) {
      this.#fatal = { error: failure };
    } else if (failure?.constructor !== this.#lastFailure?.constructor) {
      this.cluster.warn(`the member will join again: ${messageOf(failure)}`);
    }
    this.#lastFailure = failure;
  }

  /** Disconnects. If the last commit may have been lost with a connection, a short new membership delivers it. */
  async #leave(): Promise<void> {
    const timeout = AbortSignal.timeout(CLOSE_MS_MAX);
    const hasCommits = Boolean(this.#progress?.committedBatches);
    let link = this.#link;
    try {
      if (hasCommits && !link?.connection.isOpen) {
        this.#warnOfMissed(link);
        link = this.#join(await this.#connect(timeout));
      }
      while (hasCommits && link?.hasJoined === false) {
        if (!link.connection.isOpen) throw await link.connection.closed;
        await this.changed.wait(timeout);
      }
      if (link?.hasJoined && link.connection.isOpen) await abortable(link.connection.finish(), timeout);
    } catch (error) {
      const why = error instanceof AbortError ? 'no node has responded' : messageOf(error);
      if (hasCommits) this.cluster.warn(`the last commit may be lost, so events may be delivered again: ${why}`);
    } finally {
      this.#warnOfMissed(link);
      link?.connection.close();
      link?.finder.stop()?.close();
      this.#nextConnection?.close();
      this.#link = this.#progress = undefined;
    }
  }

  #warnOfMissed(link: MemberLink | undefined): void {
    for (const { missed } of link?.frames.splice(0) ?? []) {
      if (missed) this.cluster.warn(`the consumer closes before it has reported: ${missed.message}`);
    }
  }
}
