// Reads a node's receipt for a batch. An inconsistent receipt is an error, because its results would be guesses.
import { pb, toNumber } from '../protobuf.js';
import type { Receipt } from './types.js';

const { Reason } = pb;
const DURABILITIES = [undefined, 'quorum', 'region', 'degraded'] as const;

/** The refusals that are retried until the deadline. */
export const TRANSIENT: ReadonlySet<pb.Reason> = new Set([
  Reason.NOT_LEADER, Reason.OVERLOADED, Reason.DISK_FULL, Reason.STOPPING, Reason.STAGE_TIMEOUT, Reason.PAUSED,
  Reason.REGION_UNREACHABLE, Reason.SENDER_RATE_LIMITED, Reason.UPGRADE_UNFINISHED, Reason.ARCHIVE_UNREADABLE,
]);

/** An event's receipt, or the reason for its refusal. */
export type Outcome = Receipt | pb.Reason;

export function reasonName(reason: pb.Reason): string {
  return Reason[reason] ?? `REASON_${reason}`;
}

/** Returns one outcome for each event of the batch. */
export function readReceipt(receipt: pb.IReceipt, events: readonly { id: string }[], epoch: number): Outcome[] {
  const wholeReason = refusalOfBatch(receipt, events.length);
  if (wholeReason === undefined) return readOutcomes(receipt, events, epoch);
  // An event that the active region has refused need not wait for the other region.
  const refusals = new Map(receipt.stored?.exceptions?.map((exception) => [exception.position, reasonOf(exception)]));
  return events.map((_, position) => {
    const reason = refusals.get(position);
    return reason && reason !== Reason.DUPLICATE ? reason : wholeReason;
  });
}

/** The node's sentences about refused events, by their positions. */
export function refusalDetails(receipt: pb.IReceipt): Map<number, string> {
  return new Map((receipt.stored ?? receipt).exceptions?.map(({ position, detail }) => [position ?? 0, detail ?? '']));
}

/** A batch that is refused whole has one exception for all of its events. */
function refusalOfBatch({ exceptions, refused }: pb.IReceipt, events: number): pb.Reason | undefined {
  const reason = exceptions?.length === 1 && refused === events ? exceptions[0]?.reason : undefined;
  return reason === Reason.BATCH_TOO_LARGE || reason === Reason.REGION_UNREACHABLE ? reason : undefined;
}

function reasonOf({ reason, archived }: pb.IException): pb.Reason {
  check(reason);
  return reason === Reason.OVERLOADED && toNumber(archived) !== 0 ? Reason.ARCHIVE_UNREADABLE : reason;
}

function readOutcomes(receipt: pb.IReceipt, events: readonly { id: string }[], epoch: number): Outcome[] {
  const list = receipt.exceptions ?? [];
  const exceptions = new Map(list.map((exception) => [exception.position ?? 0, exception]));
  const duplicates = list.filter((exception) => exception.reason === Reason.DUPLICATE).length;
  check(exceptions.size === list.length && [...exceptions.keys()].every((position) => position < events.length));
  check(receipt.duplicates === duplicates && receipt.refused === list.length - duplicates);
  check(receipt.accepted === events.length - list.length && !receipt.truncated);

  const durability = DURABILITIES[receipt.durability ?? 0];
  const newIndex = toNumber(receipt.index);
  let newSlot = receipt.firstSlot ?? 0;
  return events.map(({ id }, position) => {
    const exception = exceptions.get(position);
    if (exception && exception.reason !== Reason.DUPLICATE) return reasonOf(exception);
    const index = exception ? toNumber(exception.first?.index) : newIndex;
    const slot = exception ? exception.first?.slot ?? 0 : newSlot++;
    check(durability && index > 0);
    return { id, duplicate: exception !== undefined, durability, epoch, index, slot };
  });
}

function check(condition: unknown): asserts condition {
  if (!condition) throw new Error('the receipt does not match its batch');
}
