// Reports events that are lost when the process exits, for example by process.exit() without an awaited `close`.
import { writeSync } from 'node:fs';

/** Returns a description of the loss, or undefined if nothing is lost. */
type Check = () => string | undefined;

const STDERR = 2;
const checks = new Set<Check>();

/** Runs the check at exit. Returns a function that removes the check. */
export function checkAtExit(check: Check): () => void {
  if (checks.size === 0) process.on('exit', report);
  checks.add(check);
  return () => {
    checks.delete(check);
    if (checks.size === 0) process.off('exit', report);
  };
}

/** Like an unhandled rejection, a loss that the program never saw makes the exit code 1. */
function report(): void {
  for (const check of checks) {
    const loss = check();
    if (loss === undefined) continue;
    process.exitCode ||= 1;
    writeSync(STDERR, `sluice: the process exits without an awaited close(), and ${loss}\n`);
  }
}
