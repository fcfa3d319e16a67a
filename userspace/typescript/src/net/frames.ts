// Splits a node's byte stream into frames. Each frame is a varint with a length, and then a ServerFrame.
import { pb } from '../protobuf.js';

const LENGTH_BYTES_MAX = 3; // limits a frame to 2 MiB; a node's largest frame has about 256 KiB

export class FrameParser {
  #chunks: Buffer[] = [];
  #bytes = 0;
  #neededBytes = 0;

  /** Yields the frames that this chunk completes. Throws if the stream is invalid. */
  *push(chunk: Buffer): Generator<pb.ServerFrame> {
    this.#chunks.push(chunk);
    this.#bytes += chunk.length;
    if (this.#bytes < this.#neededBytes) return;
    let input = this.#chunks.length === 1 ? chunk : Buffer.concat(this.#chunks);
    for (;;) {
      this.#neededBytes = frameBytes(input);
      if (input.length < this.#neededBytes) break;
      yield pb.ServerFrame.decodeDelimited(input);
      input = input.subarray(this.#neededBytes);
    }
    this.#chunks = input.length > 0 ? [input] : [];
    this.#bytes = input.length;
  }
}

/** Returns the size of the first frame including its varint, or a lower bound if the varint is incomplete. */
function frameBytes(input: Buffer): number {
  let length = 0;
  for (let i = 0; i < LENGTH_BYTES_MAX; i++) {
    const byte = input[i];
    if (byte === undefined) return i + 1;
    length |= (byte & 0x7f) << 7 * i;
    if (byte < 0x80) return i + 1 + length;
  }
  throw new Error('the frame is too long');
}
