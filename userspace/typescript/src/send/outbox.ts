// The events that have no result yet, in the order of their `send` calls.
//
//   queued --take--> sent --succeed, fail--> settled
//      ^---requeue----'
//
// A deadline, a signal or `close` can fail an event in any state. The first result of an event is final.
import { ok as assert } from 'node:assert';
import { AbortError, type SluiceError } from '../errors.js';
import { type Encoded, hasOwnType } from '../event/encode.js';
import { eventBytes, type Span } from '../event/slab.js';
import { Condition, onAbort } from '../wait.js';
import { Delivery, Failures } from './delivery.js';
import type { Receipt } from './types.js';

const NO_BYTES = new Uint8Array();
const SETTLED_KEPT_MIN = 1024;

export interface Entry extends Span {
  readonly id: string;
  readonly ownType: Encoded['ownType'];
  readonly delivery: Delivery;
  readonly serial: number;
  readonly queuedMs: number;
  state: 'queued' | 'sent' | 'settled';
  /** An earlier attempt may have stored the event. */
  mayBeStored: boolean;
  forgetSignal: (() => void) | undefined;
}

export class Outbox {
  /** The number and size of the events that are not settled. */
  events = 0;
  bytes = 0;
  /** The failures whose promises the program has ignored, and that no `flush` has reported. */
  unseen = new Failures();
  /** Is notified when events have been settled. */
  readonly progress = new Condition();

  #entries: Entry[] = [];
  /** All entries before this index are settled. */
  #head = 0;
  /** No entry before this index is queued. */
  #cursor = 0;
  #serial = 0;
  #lastFailedSerial = 0;
  readonly #flushes = new Set<{ lastSerial: number; failures: Failures }>();
  readonly #onBusy: (isBusy: boolean) => void;

  /** @param onBusy Is called when the outbox gets its first event, and when it becomes empty. */
  constructor(onBusy: (isBusy: boolean) => void) {
    this.#onBusy = onBusy;
  }

  add({ id, span, ownType }: Encoded, queuedMs: number, signal: AbortSignal | undefined): Delivery {
    const { slab, start, size } = span;
    const entry: Entry = {
      id, slab, start, size, queuedMs, delivery: new Delivery(), serial: ++this.#serial, state: 'queued',
      mayBeStored: false, forgetSignal: undefined, ownType,
    };
    if (signal) this.#failOnAbort(entry, signal);
    if (this.#entries.length > 2 * this.events + SETTLED_KEPT_MIN) this.#compact();
    this.#entries.push(entry);
    this.events++;
    this.bytes += size;
    if (this.events === 1) this.#onBusy(true);
    return entry.delivery;
  }

  /** Returns the failed promise for an event that cannot be queued. */
  refuse(error: SluiceError): Delivery {
    const delivery = new Delivery();
    delivery.fail(error, this.unseen);
    this.#lastFailedSerial = ++this.#serial;
    return delivery;
  }

  oldest(): Entry | undefined {
    while (this.#entries[this.#head]?.state === 'settled') this.#head++;
    return this.#entries[this.#head];
  }

  oldestQueued(): Entry | undefined {
    for (; this.#cursor < this.#entries.length; this.#cursor++) {
      const entry = this.#entries[this.#cursor];
      if (entry?.state === 'queued') return entry;
    }
    return undefined;
  }

  take(entry: Entry): void {
    assert(entry.state === 'queued');
    entry.state = 'sent';
  }

  /** Puts a sent event back at its original place in the queue. */
  requeue(entry: Entry, mayBeStored: boolean): void {
    if (entry.state === 'settled') return;
    assert(entry.state === 'sent');
    entry.state = 'queued';
    entry.mayBeStored ||= mayBeStored;
    this.#cursor = this.#head;
  }

  succeed(entry: Entry, receipt: Receipt): void {
    if (entry.state === 'settled') return;
    entry.delivery.succeed(receipt);
    this.#settle(entry);
  }

  /** Adds the event's details to the error, so each event needs its own error. */
  fail(entry: Entry, error: SluiceError, isUnanswered = entry.state === 'sent'): void {
    if (entry.state === 'settled') return;
    error.mayBeStored = entry.mayBeStored || isUnanswered;
    error.eventId = entry.id;
    // The bytes are hidden from logs. Without their type, they could not be sent again.
    if (!entry.ownType || hasOwnType(entry)) {
      Object.defineProperty(error, 'event', { value: Buffer.from(eventBytes(entry)) });
    }
    entry.delivery.fail(error, this.unseen);
    this.#lastFailedSerial = Math.max(this.#lastFailedSerial, entry.serial);
    for (const flush of this.#flushes) if (entry.serial <= flush.lastSerial) flush.failures.add(error);
    this.#settle(entry);
  }

  /** Fails all events that were queued before this time. */
  failOlderThan(queuedMs: number, makeError: () => SluiceError): void {
    for (let entry = this.oldest(); entry && entry.queuedMs < queuedMs; entry = this.oldest()) {
      this.fail(entry, makeError());
    }
  }

  /** Waits for all current events. Throws if one of them fails, or if there are unseen failures. */
  async flush(signal?: AbortSignal): Promise<void> {
    const flush = { lastSerial: this.#serial, failures: this.unseen.copy() };
    this.#flushes.add(flush);
    try {
      while ((this.oldest()?.serial ?? Infinity) <= flush.lastSerial) await this.progress.wait(signal);
    } finally {
      this.#flushes.delete(flush);
    }
    if (flush.failures.count === 0) return;
    // If a later call has failed meanwhile, the next flush must fail too, and reports these failures again.
    if (this.#lastFailedSerial <= flush.lastSerial) this.unseen = new Failures();
    throw flush.failures.toError();
  }

  #failOnAbort(entry: Entry, signal: AbortSignal): void {
    entry.forgetSignal = onAbort(signal, () => this.fail(entry, new AbortError(signal.reason)));
  }

  #settle(entry: Entry): void {
    this.events--;
    this.bytes -= entry.size;
    entry.state = 'settled';
    entry.slab = NO_BYTES;
    entry.forgetSignal?.();
    this.progress.notify();
    if (this.events > 0) return;
    assert(this.bytes === 0);
    this.#compact();
    this.#onBusy(false);
  }

  #compact(): void {
    this.#entries = this.#entries.filter((entry) => entry.state !== 'settled');
    this.#head = this.#cursor = 0;
    assert(this.#entries.length === this.events);
  }
}
