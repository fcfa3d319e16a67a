// Converts a node's notice of withdrawn events.
import { type pb, toNumber } from '../protobuf.js';
import type { Withdrawal } from './types.js';

export function decodeWithdrawal(notice: pb.IWithdrawn | null | undefined): Withdrawal | undefined {
  if (!notice) return undefined;
  const spans = (notice.spans ?? []).map((span) => ({
    firstIndex: toNumber(span.firstIndex), firstSlot: span.firstSlot ?? 0,
    lastIndex: toNumber(span.lastIndex), lastSlot: span.lastSlot ?? 0,
  }));
  return { number: notice.number ?? 0, message: notice.message ?? '', spans };
}
