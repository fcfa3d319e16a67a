// The producer's options and results.
import type { ConnectOptions } from '../options.js';

/** The options of `Producer.connect`. `signal` cancels only the connecting. */
export interface ProducerOptions extends ConnectOptions {
  /** The producer's name in the nodes' logs. Default: `typescript`. */
  name?: string | undefined;
  /** Wait for a majority of the active region, or also of the other region. Default: of both, except in an outage. */
  durability?: 'quorum' | 'region' | undefined;
  /** Allows events of any age. This needs an admin's credentials, or a connection from the node's machine. */
  history?: boolean | undefined;
  /** How many events can be in flight. Four times as many can wait behind them. Default: 32,768. */
  windowEvents?: number | undefined;
  /** How many bytes of events can be in flight. Four times as many can wait behind them. Default: 16 MiB. */
  windowBytes?: number | undefined;
  /** How many batches can be in flight. With 1, no batch overtakes a batch that is retried. Default: 64. */
  windowBatches?: number | undefined;
}

/** Confirms that an event is stored. */
export interface Receipt {
  /** The event's id, also if the client chose it. */
  id: string;
  /** The log had the event already, from an earlier call or from the client's own retry. */
  duplicate: boolean;
  /** What was reached. `degraded` means that the other region did not confirm, so only `quorum` was reached. */
  durability: 'quorum' | 'region' | 'degraded';
  /** The latest epoch that the node has named, or 0 if it has named none. Each failover begins a new epoch. */
  epoch: number;
  /** The log index of the record that has the event. */
  index: number;
  /** The event's place in that record. */
  slot: number;
}
