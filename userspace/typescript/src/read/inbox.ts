// The events that a consumer has read ahead, and its three positions:
//
//   committed <= delivered <= received
//
// `delivered` follows `received` while no event is buffered, and `committed` follows `delivered` while the program has
// committed all its batches. So the stored position passes the events that the pattern skips, but no uncommitted event.
import { ok as assert } from 'node:assert';
import { comparePositions } from '../event/position.js';
import type { ReceivedEvent } from '../event/types.js';
import type { Withdrawal } from './types.js';

const READ_AHEAD_BYTES = 256 * 1024;
const NOTICES_MAX = 32;
export const BATCH_BYTES_MAX = 16 * 1024 * 1024;

/** Identifies a delivered batch. */
export interface Mark {
  serial: number;
  position: string;
}

/** A withdrawal that waits for the program. `position` passes it. */
export interface Notice {
  withdrawal: Withdrawal;
  position: string;
  arrivedMs: number;
  /** The number of buffered events before it. */
  eventsBefore: number;
}

export class Inbox {
  delivered: string | undefined;
  committed: string | undefined;
  received: string | undefined;
  #buffer: { event: ReceivedEvent; arrivedMs: number }[] = [];
  #notices: Notice[] = [];
  #bytes = 0;
  #deliveredSerial = 0;
  #committedSerial = 0;
  /** Commits of batches up to this serial have no effect. */
  #voidSerial = 0;

  constructor(after: string | undefined, private readonly batchEvents: number) {
    this.delivered = this.received = after;
  }

  /** When the oldest buffered event or notice arrived, by `performance.now`. Undefined if there is none. */
  get oldestMs(): number | undefined {
    return (this.notice ?? this.#buffer[0])?.arrivedMs;
  }

  /** The notice that the program must get before any further event. */
  get notice(): Notice | undefined {
    return this.#notices[0]?.eventsBefore === 0 ? this.#notices[0] : undefined;
  }

  get hasFullBatch(): boolean {
    return this.#buffer.length >= this.batchEvents || this.#bytes >= BATCH_BYTES_MAX || this.#notices.length > 0;
  }

  get isFull(): boolean {
    return (this.hasFullBatch && this.#bytes >= READ_AHEAD_BYTES) || this.#notices.length >= NOTICES_MAX;
  }

  /** Takes a frame. Drops events that the program already has, since a node may begin at a name's older position. */
  add(events: ReceivedEvent[], position: string): void {
    const known = this.received ?? '';
    if (comparePositions(position, known) < 0) return;
    const arrivedMs = performance.now();
    const firstNew = events.findIndex((event) => comparePositions(event.position, known) > 0);
    for (const event of firstNew < 0 ? [] : events.slice(firstNew)) {
      this.#buffer.push({ event, arrivedMs });
      this.#bytes += event.bytes.length;
    }
    this.received = position;
    this.#follow();
  }

  addNotice(withdrawal: Withdrawal, position: string): void {
    if (comparePositions(position, this.received ?? '') > 0) this.received = position;
    this.#notices.push({
      withdrawal, position: this.received ?? position, arrivedMs: performance.now(), eventsBefore: this.#buffer.length,
    });
  }

  /** Moves past a notice, unless it was dropped with the read-ahead while the program handled it. */
  passNotice(notice: Notice): void {
    if (notice !== this.notice) return;
    this.#notices.shift();
    this.delivered = notice.position;
    this.#follow();
  }

  take(): { events: ReceivedEvent[]; mark: Mark } {
    const count = Math.min(this.batchEvents, this.#notices[0]?.eventsBefore ?? Infinity);
    const events = this.#buffer.splice(0, count).map(({ event }) => event);
    for (const notice of this.#notices) notice.eventsBefore -= events.length;
    const position = this.oldestMs !== undefined ? events.at(-1)?.position : this.received;
    assert(events.length > 0 && position);
    for (const event of events) this.#bytes -= event.bytes.length;
    this.delivered = position;
    return { events, mark: { serial: ++this.#deliveredSerial, position } };
  }

  commit({ serial, position }: Mark): void {
    if (serial <= Math.max(this.#committedSerial, this.#voidSerial)) return;
    this.#committedSerial = serial;
    this.committed = position;
    this.#follow();
  }

  /** A node ignores commits before the start of its connection, so a new connection must start at `delivered`. */
  dropReadAhead(): void {
    this.#buffer = [];
    this.#notices = [];
    this.#bytes = 0;
    this.received = this.delivered;
  }

  /** Continues after events that retention has removed. */
  skipTo(position: string): void {
    assert(this.#buffer.length === 0);
    this.received = position;
    this.#follow();
  }

  /** Continues after a rollback or with another share. Earlier positions are void. */
  restartAt(position: string | undefined): void {
    this.delivered = position;
    this.committed = undefined;
    this.#voidSerial = this.#deliveredSerial;
    this.dropReadAhead();
  }

  #follow(): void {
    if (this.oldestMs === undefined) this.delivered = this.received;
    if (this.#committedSerial === this.#deliveredSerial) this.committed = this.delivered;
  }
}
