// Positions as text. In `1-42-7@2`, the ingestion id `1-42-7` was read from a log of epoch 2.
// The empty text is the position before the first event.

export const POSITION = /^(\d{1,10}-\d{1,16}-\d{1,4}(@\d{1,10})?)?$/;

/** An epoch of 0 is unknown. */
export function formatPosition(id: string, epoch: number): string {
  return id && epoch ? `${id}@${epoch}` : id;
}

export function parsePosition(position: string): { id: string; epoch: number } {
  const [id = '', epoch = 0] = position.split('@');
  return { id, epoch: Number(epoch) };
}

/** Compares two positions or ingestion ids of one log. The result is negative if `a` is earlier, and 0 if equal. */
export function comparePositions(a: string, b: string): number {
  const [, indexA = 0, slotA = 0] = a.split(/[-@]/).map(Number);
  const [, indexB = 0, slotB = 0] = b.split(/[-@]/).map(Number);
  return indexA - indexB || slotA - slotB;
}
