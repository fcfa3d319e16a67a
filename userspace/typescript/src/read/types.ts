// The consumer's options and batches.
import type { RetentionError, RollbackError } from '../errors.js';
import type { ReceivedEvent, TimeInput } from '../event/types.js';
import type { ConnectOptions } from '../options.js';

/** The options of `Consumer.connect`. `signal` cancels the connecting, and later acts like `stop`. */
export interface ConsumerOptions extends ConnectOptions {
  /** The cluster stores the committed position under this name. Without `group`, one program at a time reads it. */
  name?: string | undefined;
  /** Joins the group `name`, whose running members divide the symbols among them. */
  group?: boolean | undefined;
  /** A member loses its shares if a batch takes this long. Rounded up to seconds. Default: 300,000. */
  stallMs?: number | undefined;
  /** The greatest generation in your stored results, or ''. The nodes refuse it if its history was given up. */
  lastGeneration?: string | undefined;
  /** Operators see the member under this name, of at most 80 bytes. Default: `HOST/PID`. */
  memberName?: string | undefined;
  /** Gets a member's new shares before their first batch. If the function throws, the member leaves the group. */
  onAssign?: ((assignment: Assignment) => unknown) | undefined;
  /**
   * Is called when a member gives up its shares, and is the last chance to commit their batches. `close` calls it too,
   * even if a handler has failed or is still running, so commit only finished batches.
   */
  onRevoke?: ((assignment: Assignment) => unknown) | undefined;
  /** Selects events, as an object or as JSON text: `{ type: ['trade'], symbol: ['AAPL'] }`. Default: all events. */
  pattern?: string | object | undefined;
  /** Where to begin without `after` or a stored position. A time refers to `recordTime`. Default: `'now'`. */
  from?: 'first' | 'now' | TimeInput | undefined;
  /**
   * Begins after this position of a batch or an event. If the name's stored position is later, that one counts.
   * `''` begins at the log's first event. So does `null`, unless `from` is given. An explicit `undefined` needs `from`.
   */
  after?: string | null | undefined;
  /** Where to end. Default: never. */
  to?: 'now' | TimeInput | undefined;
  /** Divides the symbols into this many shares. A group has 16 by default, and at most 64. */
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
  /**
   * Undoes the results of events that were withdrawn after their delivery. One withdrawal may take several calls, and a
   * call may be repeated. Without this function, the consumer throws a `WithdrawalError`.
   */
  onWithdrawal?: ((withdrawal: Withdrawal) => unknown) | undefined;
  /** Events that are withdrawn after their delivery cause no error. */
  ignoreWithdrawals?: boolean | undefined;
}

/** An operator has withdrawn events that the consumer has read, or may have read. */
export interface Withdrawal {
  /** The number in `sluice withdraw list`. */
  readonly number: number;
  readonly message: string;
  /** All events of these spans are withdrawn. */
  readonly spans: readonly Span[];
}

/** The events from one position up to and including another one. `1-42-7` has the index 42 and the slot 7. */
export interface Span {
  readonly firstIndex: number;
  readonly firstSlot: number;
  readonly lastIndex: number;
  readonly lastSlot: number;
}

/** The shares that a member of a group reads until the next rebalance or reconnect. */
export interface Assignment {
  /** A later assignment of a share has a greater generation, compared as text. Empty for a spare. */
  readonly generation: string;
  /** The number of shares of the whole group. */
  readonly shares: number;
  /** Empty for a spare, which waits for a share. */
  readonly granted: readonly GrantedShare[];
}

/** One share of an assignment. */
export interface GrantedShare {
  readonly share: number;
  /** The share's events follow this position. `0-0-0` is the start of the log. */
  readonly after: string;
  /** A failover or a restore has happened: undo this share's results after the position `after`. */
  readonly rollback: boolean;
}

/** Consecutive events of a subscription. */
export interface Batch {
  /** At least one event, in the order of the log. */
  readonly events: ReceivedEvent[];
  /** The value of the option `after` that resumes after this batch, such as `1-42-7@2`. */
  readonly position: string;
  /**
   * Marks this batch and all earlier batches as processed, without waiting for the cluster. Has no effect without a
   * name, after a rollback, or after the end of the batch's assignment, which causes a warning.
   * Throws a `ClosedError` if a consumer with a name is already closed.
   */
  commit(): void;
}
