// The promise that `send` returns, and the account of failures that the program has not seen.
import { FlushError, type SluiceError } from '../errors.js';
import type { Receipt } from './types.js';

const ERRORS_MAX = 100;

/** Counts failed events, and keeps the first few errors. */
export class Failures {
  count = 0;
  readonly #errors = new Set<SluiceError>();

  add(error: SluiceError): void {
    this.count++;
    if (this.#errors.size < ERRORS_MAX) this.#errors.add(error);
  }

  remove(error: SluiceError): void {
    this.count--;
    this.#errors.delete(error);
  }

  copy(): Failures {
    const copy = new Failures();
    for (const error of this.#errors) copy.add(error);
    copy.count = this.count;
    return copy;
  }

  toError(): FlushError {
    return new FlushError(this.count, [...this.#errors]);
  }
}

/**
 * A promise of a receipt that knows whether the program has looked at it.
 *
 * An ignored native promise would end the process when it rejects, and so lose all other events in flight. A Delivery
 * creates its native promise only at the first `then` or `await`. Until then, a failure is counted for `flush`.
 */
export class Delivery implements Promise<Receipt> {
  #promise: Promise<Receipt> | undefined;
  #resolve: ((receipt: Receipt) => void) | undefined;
  #reject: ((error: SluiceError) => void) | undefined;
  #receipt: Receipt | undefined;
  #failure: { error: SluiceError; unseen: Failures } | undefined;

  get [Symbol.toStringTag](): string {
    return 'Promise';
  }

  // oxlint-disable-next-line no-thenable
  then<A = Receipt, B = never>(
    onFulfilled?: ((receipt: Receipt) => A | PromiseLike<A>) | null,
    onRejected?: ((error: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    return this.#observe().then(onFulfilled, onRejected);
  }

  catch<B = never>(onRejected?: ((error: unknown) => B | PromiseLike<B>) | null): Promise<Receipt | B> {
    return this.#observe().catch(onRejected);
  }

  finally(onFinally?: (() => void) | null): Promise<Receipt> {
    return this.#observe().finally(onFinally);
  }

  succeed(receipt: Receipt): void {
    if (this.#resolve) this.#resolve(receipt);
    else this.#receipt = receipt;
  }

  /** Counts the error in `unseen` for as long as the program ignores this promise. */
  fail(error: SluiceError, unseen: Failures): void {
    if (this.#reject) {
      this.#reject(error);
    } else {
      this.#failure = { error, unseen };
      unseen.add(error);
    }
  }

  #observe(): Promise<Receipt> {
    return this.#promise ??= new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
      if (this.#receipt) resolve(this.#receipt);
      if (this.#failure) {
        this.#failure.unseen.remove(this.#failure.error);
        reject(this.#failure.error);
      }
    });
  }
}
