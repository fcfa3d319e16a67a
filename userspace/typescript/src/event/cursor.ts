// Reads protobuf fields in the order in which the caller asks for them, for the fast decoder.
//
// Each method takes a field number below 16, and returns the default value if another field comes next. So the cursor
// never passes an unknown, repeated or misplaced field, and `leave` notices that. No method throws: input that the
// cursor cannot read exactly clears `isUsual`, and all results are then meaningless.
import { isUtf8 } from 'node:buffer';

const VARINT = 0;
const FIXED64 = 1;
const DELIMITED = 2;
/** Slicing one string is faster than converting each field, but a slice can keep the whole string in memory. */
const SLICED_BYTES_MAX = 512;

const scratch = new DataView(new ArrayBuffer(8));

export class Cursor {
  isUsual = true;
  #at = 0;
  /** The end of the innermost message that was entered. */
  #end: number;
  readonly #chars: string | undefined;

  constructor(private readonly input: Buffer) {
    this.#end = input.length;
    this.#chars = input.length <= SLICED_BYTES_MAX ? input.toString('latin1') : undefined;
  }

  /** Does this nested message, string or bytes field come next? */
  has(field: number): boolean {
    return this.isUsual && this.#at < this.#end && this.input[this.#at] === (field << 3 | DELIMITED);
  }

  /** Enters a nested message, which must come next. Returns the argument for `leave`. */
  enter(field: number): number {
    const outerEnd = this.#end;
    this.isUsual &&= this.has(field);
    const length = this.#length(field);
    this.#end = this.#at + length;
    return outerEnd;
  }

  /** Leaves a message, which must have no further fields. */
  leave(outerEnd: number): void {
    this.isUsual &&= this.#at === this.#end;
    this.#end = outerEnd;
  }

  unsigned(field: number, max = Number.MAX_SAFE_INTEGER): number {
    return this.#takeTag(field, VARINT) ? this.#varint(max) : 0;
  }

  signed(field: number): number {
    const zigzag = this.unsigned(field);
    return zigzag & 1 ? -(zigzag + 1) / 2 : zigzag / 2;
  }

  fixed64(field: number): bigint {
    if (!this.#takeTag(field, FIXED64)) return 0n;
    for (let i = 0; i < 8; i++) scratch.setUint8(i, this.input[this.#at++] ?? 0);
    return scratch.getBigUint64(0, true);
  }

  /** Returns printable ASCII directly, and passes any other bytes to `convert`. The default expects UTF-8. */
  text(field: number, convert?: (bytes: Buffer) => string): string {
    const length = this.#length(field);
    if (length === 0) return '';
    const start = this.#at;
    const end = this.#at += length;
    for (let i = start; i < end; i++) {
      const byte = this.input[i] ?? 0;
      if (byte >= 0x20 && byte < 0x7f) continue;
      const bytes = this.input.subarray(start, end);
      if (convert) return convert(bytes);
      this.isUsual &&= isUtf8(bytes);
      return bytes.toString();
    }
    return this.#chars?.slice(start, end) ?? this.input.toString('latin1', start, end);
  }

  /** Returns undefined for an empty field. */
  bytes(field: number): Buffer | undefined {
    const length = this.#length(field);
    this.#at += length;
    return length > 0 ? this.input.subarray(this.#at - length, this.#at) : undefined;
  }

  #takeTag(field: number, wireType: number): boolean {
    if (this.#at >= this.#end || this.input[this.#at] !== (field << 3 | wireType)) return false;
    this.#at++;
    return true;
  }

  #length(field: number): number {
    return this.#takeTag(field, DELIMITED) ? this.#varint(this.#end - this.#at) : 0;
  }

  /** Accepts only the shortest encoding. A sum that a double has to round exceeds every `max`. */
  #varint(max: number): number {
    for (let value = 0, factor = 1; this.#at < this.#end && factor <= 2 ** 49; factor *= 128) {
      const byte = this.input[this.#at++] ?? 0;
      value += (byte & 0x7f) * factor;
      if (byte >= 0x80) continue;
      if (value <= max && (byte > 0 || factor === 1)) return value;
      break;
    }
    this.isUsual = false;
    return 0;
  }
}
