// Keeps serialized events back to back in shared buffers, each with the tag and length that it has in an EventBatch.
// An event then needs no buffer of its own, and a batch of consecutive events needs only one copy.
import { Reader, type Writer } from 'protobufjs/minimal.js';
import { type pb, writerInto } from '../protobuf.js';

const EVENTS_TAG = 1 << 3 | 2;
const SLAB_BYTES = 64 * 1024;
const RESERVE_BYTES = 2048;

/** The place of one event, including its tag and length. */
export interface Span {
  slab: Uint8Array;
  start: number;
  size: number;
}

export class SlabWriter {
  #writer = writerInto(Buffer.allocUnsafe(SLAB_BYTES));
  #start = 0;

  /** Returns the writer for the fields of the next event. */
  begin(): Writer {
    if (this.#writer.pos > SLAB_BYTES - RESERVE_BYTES) this.#writer = writerInto(Buffer.allocUnsafe(SLAB_BYTES));
    this.#start = this.#writer.pos;
    return this.#writer.uint32(EVENTS_TAG).fork();
  }

  end(): Span {
    const { buf, pos } = this.#writer.ldelim();
    return { slab: buf, start: this.#start, size: pos - this.#start };
  }
}

/** Returns a view of the serialized event, without its tag and length. */
export function eventBytes({ slab, start }: Span): Uint8Array {
  return Reader.create(slab).skip(start + 1).bytes();
}

/** Returns a batch of these events. protobufjs writes `$unknowns` as they are, after all other fields. */
export function eventBatch(spans: readonly Span[]): pb.IEventBatch {
  const runs: Span[] = [];
  let run: Span | undefined;
  for (const { slab, start, size } of spans) {
    if (run?.slab === slab && run.start + run.size === start) {
      run.size += size;
    } else {
      run = { slab, start, size };
      runs.push(run);
    }
  }
  return { $unknowns: runs.map(({ slab, start, size }) => slab.subarray(start, start + size)) };
}
