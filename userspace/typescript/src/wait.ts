// Time and waiting: a clock that ignores pauses of the process, back-off, and waits that a signal can end.
import { setImmediate } from 'node:timers/promises';
import { AbortError } from './errors.js';

export const TICK_MS = 100;
const STEP_MS_MAX = 500;
const BACKOFF_MS_MAX = 2000;

/**
 * Counts the time during which the event loop runs. A blocked loop or a frozen process adds at most half a second, so
 * a pause neither looks like a silent node nor uses up a deadline. Node reads its sockets between any two ticks.
 */
export class Clock {
  nowMs = 0;
  readonly #timer: NodeJS.Timeout;

  constructor(onTick?: () => void) {
    let previous = performance.now();
    this.#timer = setInterval(() => {
      const now = performance.now();
      this.nowMs += Math.min(Math.max(Math.floor(now - previous), TICK_MS), STEP_MS_MAX);
      previous = now;
      onTick?.();
    }, TICK_MS).unref();
  }

  keepProcessAlive(keeps: boolean): void {
    if (keeps) this.#timer.ref();
    else this.#timer.unref();
  }

  stop(): void {
    clearInterval(this.#timer);
  }
}

export function backoffMs(failures: number): number {
  return Math.min(10 * 2 ** failures, BACKOFF_MS_MAX) * (0.5 + Math.random() / 2);
}

const abortCallbacks = new WeakMap<AbortSignal, Set<() => void>>();

/**
 * Registers a callback for a future abort, and returns a function that removes the callback. All callbacks of a signal
 * share one listener, because thousands of sends may use the signal, and Node warns of more than ten listeners.
 */
export function onAbort(signal: AbortSignal | undefined, callback: () => void): () => void {
  if (!signal) return () => {};
  if (!abortCallbacks.has(signal)) {
    abortCallbacks.set(signal, new Set());
    signal.addEventListener('abort', runAbortCallbacks, { once: true });
  }
  abortCallbacks.get(signal)?.add(callback);
  return () => abortCallbacks.get(signal)?.delete(callback);
}

function runAbortCallbacks(this: AbortSignal): void {
  for (const callback of abortCallbacks.get(this) ?? []) callback();
}

export function throwIfAborted(signal: AbortSignal | undefined): void {
  if (signal?.aborted) throw new AbortError(signal.reason);
}

/** Waits for a promise, but throws an AbortError as soon as the signal is aborted. */
export function abortable<T>(promise: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  if (!signal) return promise;
  return new Promise((resolve, reject) => {
    const abort = () => reject(new AbortError(signal.reason));
    void promise.then(resolve, reject).finally(onAbort(signal, abort));
    if (signal.aborted) abort();
  });
}

/** Waits for the given time, or until the signal is aborted. */
export function sleep(ms: number, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const timer = setTimeout(wake, signal.aborted ? 0 : ms);
    const forget = onAbort(signal, wake);
    function wake() {
      clearTimeout(timer);
      forget();
      resolve();
    }
  });
}

/** Lets the event loop read its sockets. A single turn can end before that phase. */
export async function readSockets(): Promise<void> {
  await setImmediate();
  await setImmediate();
}

/** A condition variable. A caller tests its condition again after each `wait`. */
export class Condition {
  readonly #waiters = new Set<() => void>();

  async wait(signal?: AbortSignal): Promise<void> {
    throwIfAborted(signal);
    await new Promise<void>((resolve) => {
      const wake = () => {
        this.#waiters.delete(wake);
        forget();
        resolve();
      };
      const forget = onAbort(signal, wake);
      this.#waiters.add(wake);
    });
    throwIfAborted(signal);
  }

  waitAtMost(ms: number, signal?: AbortSignal): Promise<void> {
    const timer = setTimeout(() => this.notify(), ms);
    return this.wait(signal).finally(() => clearTimeout(timer));
  }

  notify(): void {
    if (this.#waiters.size > 0) for (const wake of this.#waiters) wake();
  }
}
