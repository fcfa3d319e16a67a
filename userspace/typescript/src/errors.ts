// The errors of the package. Names are written out, because a minifier renames classes.

/** The base class of all errors of this package. */
export class SluiceError extends Error {
  override name = 'SluiceError';
  /** For an error of `send`: the event may be in the log despite the error. */
  mayBeStored = false;
  /** For an event that `send` had queued: its id. */
  declare eventId?: string;
  /** For an event that `send` had queued: its bytes. Passing them to `send` again cannot store the event twice. */
  declare event?: Uint8Array;
}

/** A profile, a PEM file or an option is invalid. */
export class ConfigError extends SluiceError {
  override name = 'ConfigError';
}

/** The nodes refuse the token or the certificate, or the client does not trust the nodes. */
export class AuthError extends SluiceError {
  override name = 'AuthError';
}

/** No node did the work before the deadline. */
export class UnavailableError extends SluiceError {
  override name = 'UnavailableError';
}

/** An event has an unknown field, has a value that cannot be stored exactly, or is too large. */
export class DataError extends SluiceError {
  override name = 'DataError';
}

/** A node refused the event. */
export class RefusedError extends SluiceError {
  override name = 'RefusedError';

  /**
   * @param reason The node's reason, such as `ID_CONFLICT`.
   * @param detail For `BODY_INVALID`: the node's sentence, which names the field. It may be empty.
   */
  constructor(readonly reason: string, readonly detail = '') {
    super(`the node refused the event: ${reason}${detail && `: ${detail}`}`);
  }
}

/** The window is full, and no more calls can wait. The event was not sent. */
export class WindowFullError extends SluiceError {
  override name = 'WindowFullError';
}

/** `flush` or `close` found events without a receipt. `cause` is the first event's error. */
export class FlushError extends SluiceError {
  override name = 'FlushError';

  /**
   * @param failed The number of events that failed.
   * @param errors The errors of up to 100 of these events.
   */
  constructor(readonly failed: number, readonly errors: readonly SluiceError[]) {
    super(`${countEvents(failed)} got no receipt${errors[0] ? `: ${errors[0].message}` : ''}`, { cause: errors[0] });
    this.mayBeStored = failed > errors.length || errors.some((error) => error.mayBeStored);
    Object.defineProperty(this, 'errors', { enumerable: false }); // keeps 100 stack traces out of logs
  }
}

/** A node refused the subscription, for example its pattern. */
export class RequestError extends SluiceError {
  override name = 'RequestError';
}

/** Another program reads the subscription's name. */
export class InUseError extends SluiceError {
  override name = 'InUseError';
}

/** A failover or a restore removed events that the consumer had received. */
export class RollbackError extends SluiceError {
  override name = 'RollbackError';

  /** @param position Undo the work for events after this position. Reading continues there. */
  constructor(message: string, readonly position: string) {
    super(message);
  }
}

/** Retention removed events before the consumer read them. */
export class RetentionError extends SluiceError {
  override name = 'RetentionError';

  /**
   * @param position Reading continues after this position.
   * @param shares In a group: the shares that may lack events.
   */
  constructor(message: string, readonly position: string, readonly shares: readonly number[] = []) {
    super(message);
  }
}

/** An operator withdrew events that the consumer had read, and no `onWithdrawal` has undone them. */
export class WithdrawalError extends SluiceError {
  override name = 'WithdrawalError';

  /**
   * @param number The number in `sluice withdraw list`.
   * @param position Reading continues after this position.
   */
  constructor(message: string, readonly number: number, readonly position: string) {
    super(message);
  }
}

/** The client is closed. */
export class ClosedError extends SluiceError {
  override name = 'ClosedError';
}

/** An `AbortSignal` ended the call. As in Node's own modules, `cause` is the signal's reason. */
export class AbortError extends SluiceError {
  override name = 'AbortError';
  readonly code = 'ABORT_ERR';

  constructor(cause: unknown) {
    super('the operation was aborted', { cause });
  }
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

export function countEvents(count: number): string {
  return count === 1 ? '1 event' : `${count} events`;
}
