// The messages that build.sh generates, and conversions for protobufjs's 64-bit integers.
import type Long from 'long';
import { Writer } from 'protobufjs/minimal.js';
import { sluice } from '../generated/messages.js';

export import pb = sluice.v1;

export type Int64 = number | Long;

const scratch = new DataView(new ArrayBuffer(8));

/** The value must fit into 64 bits. protobufjs reads only the two halves of a Long. */
export function toInt64(value: bigint): Int64 {
  scratch.setBigUint64(0, value);
  return { high: scratch.getInt32(0), low: scratch.getInt32(4) } as Long;
}

export function toBigInt(value: Int64 | null | undefined): bigint {
  if (!value || typeof value === 'number') return BigInt(value ?? 0);
  scratch.setInt32(0, value.high);
  scratch.setInt32(4, value.low);
  return value.unsigned ? scratch.getBigUint64(0) : scratch.getBigInt64(0);
}

/** For counters and durations, never for an event's values. */
export function toNumber(value: Int64 | null | undefined): number {
  return typeof value === 'object' && value?.high === 0 ? value.low >>> 0 : Number(toBigInt(value));
}

/** Returns a writer that begins with this buffer, and moves to a larger one if necessary. */
export function writerInto(buffer: Buffer): Writer {
  const writer = Writer.create();
  writer.buf = buffer;
  return writer;
}

/** Returns a view of the same memory. */
export function asBuffer(bytes: Uint8Array): Buffer {
  if (bytes.length === 0) return Buffer.alloc(0); // protobufjs gives a plain array for an absent field
  return Buffer.isBuffer(bytes) ? bytes : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
}
