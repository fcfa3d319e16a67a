// Keeps a producer connected while it has events to send, with one Session for each connection.
import { AuthError, messageOf, type SluiceError, UnavailableError } from '../errors.js';
import type { TypeNames } from '../event/encode.js';
import type { Cluster } from '../net/cluster.js';
import type { Connection } from '../net/connection.js';
import { backoffMs, type Clock, sleep } from '../wait.js';
import type { Outbox } from './outbox.js';
import { reasonName } from './receipt.js';
import type { Run } from './run.js';
import { type SendSettings, Session } from './session.js';

/** Pings keep a running process from being without input for this long. */
const FROZEN_MS = 30_000;
const WARN_AFTER_MS = 5000;
const WARN_EVERY_MS = 60_000;

export class Link {
  typeNames: TypeNames = new Map();
  #session: Session | undefined;
  #isRunning = false;
  #isPumpScheduled = false;
  #wantsTypes = false;
  /** The failed connections and rounds since the last receipt, and the latest error. */
  #failures = 0;
  #error: unknown;
  #nextWarningMs = 0;
  readonly #closed = new AbortController();

  constructor(
    private readonly cluster: Cluster,
    private readonly outbox: Outbox,
    private readonly clock: Clock,
    private readonly settings: SendSettings,
    private readonly tracked: Run,
  ) {}

  /** Sends a full batch at once, and other events at the end of this turn of the event loop. */
  onQueued(): void {
    if (this.outbox.events === 1) this.#dropFrozenConnection();
    if (!this.#isRunning) void this.run();
    if (this.#session?.hasFullBatch) this.#session.sendBatch();
    if (this.#isPumpScheduled) return;
    this.#isPumpScheduled = true;
    setImmediate(() => {
      this.#isPumpScheduled = false;
      this.#session?.pump();
    });
  }

  tick(): void {
    this.#session?.tick();
    this.#warnOfRefusals();
  }

  /** Returns a new error that says why events get no receipts, and are given up. */
  deadlineError(): SluiceError {
    this.tracked.begin();
    const prefix = `no receipt within ${this.cluster.deadlineMs} ms`;
    if (!this.#session) {
      const Kind = this.#error instanceof AuthError ? AuthError : UnavailableError;
      return new Kind(`${prefix}: ${messageOf(this.#error)}`);
    }
    const { connection, retryReason } = this.#session;
    const state = retryReason === undefined ? 'has not responded' : `responds with ${reasonName(retryReason)}`;
    return new UnavailableError(`${prefix}: ${connection.peer} ${state}`);
  }

  close(): void {
    this.#closed.abort();
    this.#session?.close();
  }

  /** Returns when there is neither a connection nor an event to send. */
  async run(first?: Connection): Promise<void> {
    const { signal } = this.#closed;
    this.#isRunning = true;
    if (first) await this.#use(first);
    while (this.outbox.events > 0 && !signal.aborted) {
      if (this.#failures > 0) await sleep(backoffMs(this.#failures), signal);
      const connection = await this.cluster.connect(signal).catch((error: unknown) => this.#noteFailure(error));
      if (signal.aborted) connection?.close();
      else if (connection) await this.#use(connection);
    }
    this.#isRunning = false;
  }

  async #use(connection: Connection): Promise<void> {
    connection.unref();
    this.typeNames = connection.typeNames;
    this.#session = new Session(connection, this.outbox, this.clock, this.settings, this.tracked, this.#wantsTypes);
    const reason = await this.#session.run();
    if (this.#session.hasProgressed) this.#failures = 0;
    this.#wantsTypes = this.#session.wantsTypes;
    this.#session = undefined;
    if ((this.#wantsTypes && !connection.welcome.typesMayBeOld) || wasFrozen(connection)) {
      this.#error = reason; // the node is not at fault
    } else {
      this.cluster.avoid(connection);
      this.#noteFailure(reason);
    }
  }

  /** Long retries would otherwise look like a hang. */
  #warnOfRefusals(): void {
    const { nowMs } = this.clock;
    if (this.#session?.retryReason === undefined || nowMs < this.#nextWarningMs) return;
    if (nowMs - (this.outbox.oldest()?.queuedMs ?? nowMs) < WARN_AFTER_MS) return;
    this.#nextWarningMs = nowMs + WARN_EVERY_MS;
    const { connection, retryReason } = this.#session;
    this.cluster.warn(`the producer is still retrying: ${connection.peer} responds with ${reasonName(retryReason)}`);
  }

  /** Warns once for each outage, and again if the nodes begin to refuse the credentials. */
  #noteFailure(error: unknown): undefined {
    const isNews = this.#failures === 0 || (error instanceof AuthError && !(this.#error instanceof AuthError));
    if (isNews && !this.#closed.signal.aborted) this.cluster.warn(`the producer will reconnect: ${messageOf(error)}`);
    this.#failures++;
    this.#error = error;
  }

  /**
   * While a process is frozen, as on AWS Lambda, a NAT may forget its connection without a reset. Finding that out by
   * silence would take longer than many functions may run, so the first event after a long pause gets a new connection.
   */
  #dropFrozenConnection(): void {
    const connection = this.#session?.connection;
    if (connection && wasFrozen(connection)) connection.close('the process was paused');
  }
}

function wasFrozen(connection: Connection): boolean {
  return Date.now() - connection.heardAt >= FROZEN_MS;
}
