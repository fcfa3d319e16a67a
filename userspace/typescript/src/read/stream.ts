// A subscription on one connection: its request, its frames and its acknowledgements.
import { decodeEvent } from '../event/decode.js';
import { comparePositions, formatPosition, parsePosition } from '../event/position.js';
import type { ReceivedEvent } from '../event/types.js';
import type { Cluster } from '../net/cluster.js';
import type { Connection } from '../net/connection.js';
import { type pb, toNumber } from '../protobuf.js';
import type { Clock } from '../wait.js';
import { Finder } from './finder.js';
import type { Withdrawal } from './types.js';
import { decodeWithdrawal } from './withdrawal.js';

const PROBE_MS = 2000;
/** No log reaches this position, so a node ignores its Ack. */
const PROBE_POSITION = '1-9223372036854775807-0';

export class Stream {
  /** The node has accepted the subscription, and has granted its name. */
  hasBegun = false;
  /** The node has reached the end that the request asks for. */
  hasEnded = false;
  readonly finder: Finder;
  /** The positions of the latest frame and of the latest Ack. */
  #told = '';
  #acked: string | undefined;
  #ackedMs = performance.now();
  #hasSkipped = false;

  constructor(
    readonly connection: Connection,
    private readonly request: pb.ISubscribe,
    private readonly cluster: Cluster,
    clock: Clock,
    onEvents: (events: ReceivedEvent[], position: string, withdrawal: Withdrawal | undefined) => void,
  ) {
    this.finder = new Finder(cluster, connection);
    connection.onFrame = ({ events: frame }) => {
      if (frame?.heartbeat) {
        if (!this.hasEnded) this.finder.takeHeartbeat(frame.heartbeat, clock.nowMs);
      } else if (frame) {
        if (frame.warning) cluster.warn(`${connection.peer}: ${frame.warning}`);
        const events = this.#takeFrame(frame);
        onEvents(events, this.#told, decodeWithdrawal(frame.withdrawn));
      }
    };
    connection.send({ subscribe: request });
  }

  /** Sends an Ack if the node would accept it: the position must be among those that this connection has passed. */
  acknowledge(position: string | undefined): void {
    if (!position || position === this.#acked || !this.request.name || !this.connection.isOpen) return;
    if (comparePositions(position, this.request.after ?? '') < 0 || comparePositions(position, this.#told) > 0) return;
    this.#acked = position;
    this.#sendAck(parsePosition(position).id);
  }

  /** Sends a no-op Ack now and then. While the socket is paused, only a write reveals a closed connection. */
  probe(): void {
    if (!this.request.name || !this.hasBegun) return; // the node would refuse an Ack
    if (performance.now() - this.#ackedMs >= PROBE_MS) this.#sendAck(PROBE_POSITION);
  }

  /** Does the node have this commit? An Ack on a connection that broke may have been lost. */
  hasAcknowledged(position: string): boolean {
    return position === this.#acked && (this.connection.isOpen || this.hasEnded);
  }

  #sendAck(ingestionId: string): void {
    this.#ackedMs = performance.now();
    this.connection.send({ ack: { position: ingestionId } });
  }

  #takeFrame(frame: pb.IEvents): ReceivedEvent[] {
    const epoch = toNumber(frame.epoch);
    const events = (frame.events ?? []).map((bytes) => decodeEvent(bytes, epoch, this.connection.typeNames));
    if (events.length > 0 && !frame.position) throw new Error('events without a position');
    this.#checkCatchUp(epoch, events[0]);
    this.hasBegun = true;
    this.hasEnded = frame.end ?? false;
    this.#told = formatPosition(frame.position ?? '', epoch);
    return events;
  }

  /**
   * A node may begin at a name's older position, and the inbox then skips the events up to `after`. The node verifies
   * `after` only when it gets the request, so a failover before that position is reached needs a new request.
   */
  #checkCatchUp(epoch: number, first: ReceivedEvent | undefined): void {
    const { name, after } = this.request;
    if (!name || !after || comparePositions(this.#told, after) >= 0) return;
    if (epoch > (toNumber(this.connection.welcome.epoch) || epoch)) throw new Error('the cluster has failed over');
    if (this.#hasSkipped || !first || comparePositions(first.position, after) > 0) return;
    this.#hasSkipped = true;
    this.cluster.warn(`the subscription '${name}' is behind this consumer, which skips the events up to ${after}; `
      + "to process events again, stop the consumer, seek, and start it without 'after'");
  }
}
