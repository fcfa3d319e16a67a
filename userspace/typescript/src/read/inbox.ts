// The events that a consumer has read ahead, and its three positions:
//
//   committed <= delivered <= received
//
// `delivered` follows `received` while no event is buffered, and `committed` follows `delivered` while the program has
// committed all its batches. So the stored position passes the events that the pattern skips, but no uncommitted event.
import { ok as assert } from 'node:assert';
import { comparePositions } from '../event/position.js';
import type { ReceivedEvent } from '../event/types.js';

const READ_AHEAD_BYTES = 256 * 1024;
export const BATCH_BYTES_MAX = 16 * 1024 * 1024;

/** Identifies a delivered batch. */
export interface Mark {
  serial: number;
  position: string;
}

export class Inbox {
  delivered: string | undefined;
  committed: string | undefined;
  received: string | undefined;
  #buffer: { event: ReceivedEvent; arrivedMs: number }[] = [];
  #bytes = 0;
  #deliveredSerial = 0;
  #committedSerial = 0;
  /** Commits of batches up to this serial have no effect. */
  #voidSerial = 0;

  constructor(after: string | undefined, private readonly batchEvents: number) {
    this.delivered = this.received = after;
  }

  /** When the oldest buffered event arrived, by `performance.now`. Undefined if the buffer is empty. */
  get oldestMs(): number | undefined {
    return this.#buffer[0]?.arrivedMs;
  }

  get hasFullBatch(): boolean {
    return this.#buffer.length >= this.batchEvents || this.#bytes >= BATCH_BYTES_MAX;
  }

  get isFull(): boolean {
    return this.hasFullBatch && this.#bytes >= READ_AHEAD_BYTES;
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

  take(): { events: ReceivedEvent[]; mark: Mark } {
    const events = this.#buffer.splice(0, this.batchEvents).map(({ event }) => event);
    const position = this.#buffer.length > 0 ? events.at(-1)?.position : this.received;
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
    if (this.#buffer.length === 0) this.delivered = this.received;
    if (this.#committedSerial === this.#deliveredSerial) this.committed = this.delivered;
  }
}
