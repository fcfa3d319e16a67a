// Judges a consumer's node by its heartbeats, and looks for a better node. net/heartbeat.h has the rules.
import type { Cluster } from '../net/cluster.js';
import type { Connection } from '../net/connection.js';
import { type pb, toNumber } from '../protobuf.js';

const STALE_MS = 15_000;
const CURRENT_MS = 5000;
const SEARCH_INTERVAL_MS = 8000;
/** Heartbeats that follow each other faster than this come from a backlog. */
const LIVE_GAP_MS = 1000;

const isStale = (node: pb.IFreshness) => toNumber(node.lagMs) >= STALE_MS;

export function isBetter(other: pb.IFreshness, own: pb.IFreshness): boolean {
  const lead = toNumber(other.epoch) - toNumber(own.epoch);
  return toNumber(other.lagMs) < CURRENT_MS && (lead > 0 || (lead === 0 && isStale(own)));
}

/** Watches one connection, and closes it when a better node is found. */
export class Finder {
  #better: Connection | undefined;
  #own: pb.IFreshness = {};
  #backlogMs = -Infinity;
  #nextSearchMs = 0;
  readonly #stopped = new AbortController();

  constructor(private readonly cluster: Cluster, private readonly connection: Connection) {}

  /** A heartbeat from a slow consumer's backlog may be minutes old, so its lag is no reason to move. */
  noteBacklog(nowMs: number): void {
    this.#backlogMs = nowMs;
  }

  takeHeartbeat(own: pb.IFreshness, nowMs: number): void {
    const isLive = nowMs - this.#backlogMs >= LIVE_GAP_MS;
    this.#backlogMs = nowMs;
    if (isStale(own) && !isLive) return;
    if (isStale(own) && !isStale(this.#own)) {
      this.cluster.warn(`${this.connection.peer} is behind its cluster, so new events may be delayed`);
    }
    this.#own = own;
    if ((isStale(own) || toNumber(own.regionSilentMs) >= STALE_MS) && nowMs >= this.#nextSearchMs) {
      this.#nextSearchMs = nowMs + SEARCH_INTERVAL_MS;
      void this.#search();
    }
  }

  /** Returns the connection to a better node, if there is one. The caller must use or close it. */
  stop(): Connection | undefined {
    this.#stopped.abort();
    return this.#better;
  }

  async #search(): Promise<void> {
    const accept = ({ freshness }: pb.IWelcome) => freshness != null && isBetter(freshness, this.#own);
    const better = await this.cluster.connect(this.#stopped.signal, accept).catch(() => undefined);
    if (better && this.connection.isOpen) {
      this.#better = better;
      this.connection.close(`the node is behind ${better.peer}`);
    } else {
      better?.close();
    }
  }
}
