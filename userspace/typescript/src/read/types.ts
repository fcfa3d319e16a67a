// The consumer's options and batches.
import type { RetentionError, RollbackError } from '../errors.js';
import type { ReceivedEvent, TimeInput } from '../event/types.js';
import type { ConnectOptions } from '../options.js';

/** The options of `Consumer.connect`. `signal` cancels the connecting, and later acts like `stop`. */
export interface ConsumerOptions extends ConnectOptions {
  /** The cluster stores the committed position under this name. Only one program at a time can read a name. */
  name?: string | undefined;
  /** Selects events, as an object or as JSON text: `{ type: ['trade'], symbol: ['AAPL'] }`. Default: all events. */
  pattern?: string | object | undefined;
  /** Where to begin without `after` or a stored position. A time refers to `recordTime`. Default: `'now'`. */
  from?: 'first' | 'now' | TimeInput | undefined;
  /**
   * Begins after this position of a batch or an event. If the name's stored position is later, that one counts.
   * `''` begins at the log's first event. So does `null`, unless `from` is given.
   */
  after?: string | null | undefined;
  /** Where to end. Default: never. */
  to?: 'now' | TimeInput | undefined;
  /** Divides the symbols among this many consumers. */
  shares?: number | undefined;
  /** This consumer's share, from 0. With a name, `'any'` waits for a free share. */
  share?: number | 'any' | undefined;
  /** Waits while another program reads the name, instead of failing with an `InUseError`. */
  waitForName?: boolean | undefined;
  /** The most events in a batch. Default: 1000. */
  batchEvents?: number | undefined;
  /** How long a batch waits for more events after its first one. Default: 0. */
  batchMs?: number | undefined;
  /** Gets a `RollbackError` that would otherwise be thrown. Reading continues when the function has finished. */
  onRollback?: ((error: RollbackError) => unknown) | undefined;
  /** Gets a `RetentionError` that would otherwise be thrown. Reading continues when the function has finished. */
  onRetention?: ((error: RetentionError) => unknown) | undefined;
}

/** Consecutive events of a subscription. */
export interface Batch {
  /** At least one event, in the order of the log. */
  readonly events: ReceivedEvent[];
  /** The value of the option `after` that resumes after this batch, such as `1-42-7@2`. */
  readonly position: string;
  /**
   * Marks this batch and all earlier batches as processed, without waiting for the cluster. Has no effect without a
   * name, or after a rollback. Throws a `ClosedError` if a consumer with a name is already closed.
   */
  commit(): void;
}
