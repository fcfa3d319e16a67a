// Staggered connection attempts, as in Happy Eyeballs (RFC 8305).
import { abortable, throwIfAborted } from '../wait.js';

const STAGGER_MS = 250;

/**
 * Starts an attempt for the next target whenever an attempt fails or 250 ms pass. Returns the first success, aborts
 * the other attempts, and closes their late results. Throws an AggregateError if all attempts fail.
 */
export async function race<Target, Result extends { close(): void }>(
  targets: readonly Target[],
  signal: AbortSignal | undefined,
  attempt: (target: Target, lost: AbortSignal) => Promise<Result>,
): Promise<Result> {
  throwIfAborted(signal);
  const over = new AbortController();
  const waiting = [...targets];
  const started: Promise<Result>[] = [];
  const errors: unknown[] = [];
  let timer: NodeJS.Timeout | undefined;
  let winner: Result | undefined;

  const first = new Promise<Result>((resolve, reject) => {
    function startNext() {
      clearTimeout(timer);
      const target = waiting.shift();
      if (target === undefined || over.signal.aborted) {
        if (errors.length === started.length) reject(new AggregateError(errors));
        return;
      }
      timer = setTimeout(startNext, STAGGER_MS);
      const result = attempt(target, over.signal);
      started.push(result);
      result.then(resolve, (error: unknown) => {
        errors.push(error);
        startNext();
      });
    }
    startNext();
  });
  try {
    winner = await abortable(first, signal);
    return winner;
  } finally {
    clearTimeout(timer);
    over.abort();
    for (const result of started) result.then((late) => { if (late !== winner) late.close(); }, () => {});
  }
}
