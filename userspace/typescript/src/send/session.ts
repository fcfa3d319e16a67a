// Sends the outbox's events over one connection: batches, the window, receipts and retries.
//
// After a transient refusal, the session waits for the back-off and for all batches in flight. It then sends one batch
// at a time, from the oldest event on, until a batch needs no retry.
//
// Only a Welcome names types. At an event whose type it lacks, the session therefore ends after the batches in flight.
import { DataError, RefusedError, type SluiceError } from '../errors.js';
import { setType } from '../event/encode.js';
import { eventBatch } from '../event/slab.js';
import type { Connection } from '../net/connection.js';
import { pb, toNumber } from '../protobuf.js';
import { backoffMs, type Clock } from '../wait.js';
import type { Entry, Outbox } from './outbox.js';
import { type Outcome, readReceipt, reasonName, refusalDetails, TRANSIENT } from './receipt.js';
import type { Run } from './run.js';

const FRAME_OVERHEAD_BYTES = 32;
const PING_MS = 5000;
const RECEIPT_MS_MAX = 40_000;
/** An unknown type causes a new connection at most this often. */
const TYPES_FRESH_MS = 1000;

/** How long to stay at a node that gives only this refusal. Events with these refusals may be stored nevertheless. */
const STRANDED_MS_MAX = new Map([[pb.Reason.NOT_LEADER, 1000], [pb.Reason.REGION_UNREACHABLE, 5000]]);

export interface SendSettings {
  durability: pb.Durability;
  windowEvents: number;
  windowBytes: number;
  windowBatches: number;
}

interface Batch {
  entries: Entry[];
  bytes: number;
  sentMs: number;
}

export class Session {
  /** The node has given a receipt for some event. */
  hasProgressed = false;
  /** Why the session is retrying, if it is. */
  retryReason: pb.Reason | undefined;
  /** The session has closed its connection to get the names of new types. */
  wantsTypes = false;

  readonly #inFlight = new Map<number, Batch>();
  #eventsInFlight = 0;
  #bytesInFlight = 0;
  #epoch: number;
  #batchEventsMax: number;
  readonly #batchBytesMax: number;
  #retries = 0;
  #backoff: NodeJS.Timeout | undefined;
  /** The last request before the latest refusal. Receipts up to it do not show that the node has recovered. */
  #refusedRequest = 0;
  #strandedSinceMs: number | undefined;
  #pingedMs = -Infinity;
  readonly #typesFreshUntilMs: number;

  constructor(
    readonly connection: Connection,
    private readonly outbox: Outbox,
    private readonly clock: Clock,
    private readonly settings: SendSettings,
    private readonly tracked: Run,
    wereTypesWanted: boolean,
  ) {
    const areTypesFresh = wereTypesWanted && !connection.welcome.typesMayBeOld;
    this.#typesFreshUntilMs = areTypesFresh ? clock.nowMs + TYPES_FRESH_MS : -Infinity;
    this.#epoch = toNumber(connection.welcome.epoch);
    this.#batchEventsMax = connection.welcome.batchEventsMax || 1024;
    this.#batchBytesMax = (connection.welcome.frameBytesMax || 65536) - FRAME_OVERHEAD_BYTES;
    connection.onFrame = ({ receipt }) => {
      if (receipt) this.#takeReceipt(receipt);
    };
  }

  /** Sends until the connection ends, and then puts all unanswered events back into the queue. */
  async run(): Promise<SluiceError> {
    this.pump();
    const reason = await this.connection.closed;
    clearTimeout(this.#backoff);
    for (const { entries } of this.#inFlight.values()) {
      for (const entry of entries) this.outbox.requeue(entry, true);
    }
    return reason;
  }

  get hasFullBatch(): boolean {
    return this.outbox.events - this.#eventsInFlight >= this.#batchEventsMax;
  }

  /** Sends as many queued events as the window allows. */
  pump(): void {
    while (this.sendBatch());
  }

  /** Returns false if there is nothing to send, or no room. */
  sendBatch(): boolean {
    const batchesMax = this.retryReason === undefined ? this.settings.windowBatches : 1;
    if (this.#inFlight.size >= batchesMax || this.#backoff || !this.connection.isOpen) return false;
    const batch = this.#takeBatch();
    if (batch.entries.length === 0) return false;
    const request = ++this.tracked.request;
    this.#inFlight.set(request, batch);
    this.#eventsInFlight += batch.entries.length;
    this.#bytesInFlight += batch.bytes;
    const message = { request, batch: eventBatch(batch.entries), durability: this.settings.durability };
    this.connection.send({ batch: message }, batch.bytes + FRAME_OVERHEAD_BYTES);
    return true;
  }

  tick(): void {
    const { nowMs } = this.clock;
    const [oldest] = this.#inFlight.values();
    if (oldest && nowMs - oldest.sentMs >= RECEIPT_MS_MAX) {
      this.connection.close(`no receipt for ${RECEIPT_MS_MAX / 1000} s`);
    } else if (this.connection.silentMs >= PING_MS && nowMs - this.#pingedMs >= PING_MS) {
      this.#pingedMs = nowMs;
      this.connection.send({ ping: { nonce: 1, presence: this.#isIdle ? pb.Ping.Presence.IDLE : undefined } });
    }
  }

  close(): void {
    if (this.#isIdle) this.connection.send({ ping: { presence: pb.Ping.Presence.ENDS } });
    this.connection.close();
  }

  get #isIdle(): boolean {
    const isTracked = Boolean(this.tracked.hello.run && this.tracked.hello.stored);
    return isTracked && this.outbox.events === 0 && this.#inFlight.size === 0 && this.retryReason === undefined;
  }

  #takeBatch(): Batch {
    const batch: Batch = { entries: [], bytes: 0, sentMs: this.clock.nowMs };
    const eventsMax = Math.min(this.#batchEventsMax, this.settings.windowEvents - this.#eventsInFlight);
    const windowRoom = this.settings.windowBytes - this.#bytesInFlight;
    while (batch.entries.length < eventsMax && batch.bytes < windowRoom) {
      const entry = this.outbox.oldestQueued();
      if (!entry) break;
      if (entry.ownType && !setType(entry, entry.ownType, this.connection.typeNames)) {
        if (entry.queuedMs < this.#typesFreshUntilMs) {
          const problem = `the cluster has no type '${entry.ownType}'; \`sluice schema set\` registers one`;
          this.outbox.fail(entry, new DataError(problem));
          continue;
        }
        this.wantsTypes = batch.entries.length === 0 && this.#inFlight.size === 0;
        const isBehind = this.connection.welcome.typesMayBeOld;
        const why = isBehind ? `the node may lack the type '${entry.ownType}'` : 'the client asks for new types';
        if (this.wantsTypes) this.connection.close(why);
        break;
      }
      if (entry.size > this.#batchBytesMax) {
        const problem = `the event needs ${entry.size} bytes, but a frame holds only ${this.#batchBytesMax}`;
        this.outbox.fail(entry, new DataError(problem));
        continue;
      }
      const bytes = batch.bytes + entry.size;
      if (bytes > this.#batchBytesMax) break;
      this.outbox.take(entry);
      batch.entries.push(entry);
      batch.bytes = bytes;
    }
    return batch;
  }

  #takeReceipt(receipt: pb.IReceipt): void {
    const request = toNumber(receipt.request);
    const batch = this.#inFlight.get(request);
    if (!batch) throw new Error('a receipt for an unknown batch');
    this.#epoch = toNumber(receipt.epoch) || this.#epoch; // a receipt for only duplicates has no epoch
    const outcomes = readReceipt(receipt, batch.entries, this.#epoch);
    this.tracked.takeReceipt(receipt);
    this.#inFlight.delete(request);
    this.#eventsInFlight -= batch.entries.length;
    this.#bytesInFlight -= batch.bytes;

    const reason = this.#applyOutcomes(batch.entries, outcomes, refusalDetails(receipt));
    if (reason !== undefined) this.#retryLater(reason, batch);
    else if (request > this.#refusedRequest) this.retryReason = undefined;
    this.pump();
  }

  /** Returns a reason if any event needs a retry. */
  #applyOutcomes(entries: Entry[], outcomes: Outcome[], details: Map<number, string>): pb.Reason | undefined {
    let retryReason: pb.Reason | undefined;
    entries.forEach((entry, position) => {
      const outcome = outcomes[position]!;
      if (typeof outcome === 'object') {
        this.outbox.succeed(entry, outcome);
        this.hasProgressed = true;
        this.#retries = 0;
        this.#strandedSinceMs = undefined;
      } else if (TRANSIENT.has(outcome) || (outcome === pb.Reason.BATCH_TOO_LARGE && entries.length > 1)) {
        this.outbox.requeue(entry, STRANDED_MS_MAX.has(outcome));
        retryReason = outcome;
      } else {
        this.outbox.fail(entry, new RefusedError(reasonName(outcome), details.get(position)), false);
      }
    });
    return retryReason;
  }

  #retryLater(reason: pb.Reason, batch: Batch): void {
    this.retryReason = reason;
    this.#refusedRequest = this.tracked.request;
    if (reason === pb.Reason.BATCH_TOO_LARGE) {
      this.#batchEventsMax = Math.min(this.#batchEventsMax, Math.ceil(batch.entries.length / 2));
      return;
    }
    this.#backoff ??= setTimeout(() => {
      this.#backoff = undefined;
      this.pump();
    }, backoffMs(this.#retries++)).unref();

    const strandedMsMax = STRANDED_MS_MAX.get(reason);
    if (strandedMsMax === undefined) {
      this.#strandedSinceMs = undefined;
      return;
    }
    this.#strandedSinceMs ??= batch.sentMs;
    if (this.clock.nowMs - this.#strandedSinceMs >= strandedMsMax) {
      this.connection.close(`the node keeps responding with ${reasonName(reason)}`);
    }
  }
}
