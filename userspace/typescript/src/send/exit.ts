// Sends the queued events before a signal kills the process, and reports the events that are lost when it ends.
//
// The package listens for a signal only while the program does not. So a library that hands the signal back to the
// default action, if it is the only listener, works as usual: its second signal then comes here.
import { writeSync } from 'node:fs';
import { isMainThread } from 'node:worker_threads';

/** A producer or a UDP sender that is open. */
export interface Queue {
  /** Whether events are still on their way. */
  isBusy(): boolean;
  /** Returns a description of the loss, or undefined if nothing is lost. */
  describeLoss(): string | undefined;
  /** A signal is about to kill the process. */
  onSignal?(): void;
}

const STDERR = 2;
const SIGNALS = ['SIGTERM', 'SIGINT', 'SIGHUP'] as const;
const SIGNAL_WAIT_MS = 5000; // below the 10 seconds after which Docker sends SIGKILL
// No default action kills a container's first process.
const MAY_DIE = isMainThread && process.pid !== 1;
const queues = new Set<Queue>();
let isWatching = false;
let isEnding = false;

/** Watches the queue until the returned function is called. */
export function watchExit(queue: Queue): () => void {
  queues.add(queue);
  setWatching(true);
  return () => {
    queues.delete(queue);
    // Node drops a signal that it has caught but not yet dispatched, if the listener is removed.
    setImmediate(() => queues.size === 0 && setWatching(false));
  };
}

function setWatching(wanted: boolean): void {
  if (wanted === isWatching) return;
  isWatching = wanted;
  const emitter: NodeJS.EventEmitter = process;
  const change = wanted ? 'on' : 'off';
  emitter[change]('exit', onExit)[change]('newListener', onNewListener)[change]('removeListener', adjustListeners);
  adjustListeners();
}

/** Node adds the new listener only after this event. */
function onNewListener(): void {
  process.nextTick(adjustListeners);
}

function adjustListeners(): void {
  for (const signal of SIGNALS) {
    const listeners = process.listeners(signal);
    const isWanted = isWatching && MAY_DIE && listeners.every((listener) => listener === onSignal);
    if (isWanted !== listeners.includes(onSignal)) process[isWanted ? 'on' : 'off'](signal, onSignal);
  }
}

function onSignal(signal: NodeJS.Signals): void {
  if (isEnding) return;
  isEnding = true;
  for (const queue of queues) queue.onSignal?.();
  const untilMs = performance.now() + SIGNAL_WAIT_MS;
  const dieIfDone = (): void => {
    const isBusy = [...queues].some((queue) => queue.isBusy());
    if (isBusy && performance.now() < untilMs) return void setTimeout(dieIfDone, 1);
    try {
      report(`${signal} ends the process`);
    } finally { // after SIGHUP, stderr may be gone
      setWatching(false);
      isEnding = false;
      process.kill(process.pid, signal);
    }
  };
  dieIfDone();
}

function onExit(): void {
  report('the process exits without an awaited close()');
}

/** Like an unhandled rejection, a loss that the program never saw makes the exit code 1. */
function report(occasion: string): void {
  for (const queue of queues) {
    const loss = queue.describeLoss();
    if (loss === undefined) continue;
    process.exitCode ||= 1;
    writeSync(STDERR, `sluice: ${occasion}, and ${loss}\n`);
  }
}
