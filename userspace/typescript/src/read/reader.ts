// The source of a consumer's batches: a Member for a group, and otherwise a SingleReader.
import type { Condition } from '../wait.js';
import type { Batch } from './types.js';

export interface Reader {
  readonly share: number;
  /** A notification ends the wait in `step`. */
  readonly changed: Condition;
  /** Waits until a node has accepted the subscription. */
  begin(signal: AbortSignal | undefined): Promise<void>;
  /** Returns a batch or the end. Returns undefined after a wait or a callback, so that the caller can stop there. */
  step(signal: AbortSignal | undefined): Promise<Batch | 'end' | undefined>;
  /** Sends the last commit, and disconnects. */
  close(): Promise<void>;
}
