// A group member's side of one connection. It queues the node's frames until the program asks for events.
// The socket is never paused, because the node sends only two frames with events beyond those that are finished.
import { decodeEvent } from '../event/decode.js';
import { formatPosition } from '../event/position.js';
import type { ReceivedEvent } from '../event/types.js';
import type { Cluster } from '../net/cluster.js';
import type { Connection } from '../net/connection.js';
import { type pb, toNumber } from '../protobuf.js';
import type { Clock } from '../wait.js';
import { Finder } from './finder.js';
import { BATCH_BYTES_MAX } from './inbox.js';
import type { Withdrawal } from './types.js';
import { decodeWithdrawal } from './withdrawal.js';

export interface Frame extends Pick<pb.IEvents, 'assignment' | 'revoke' | 'missed'> {
  events: ReceivedEvent[];
  withdrawal: Withdrawal | undefined;
  position: string;
  bytes: number;
  arrivedMs: number;
}

const isNotice = (frame: Frame) => Boolean(frame.assignment || frame.revoke || frame.missed || frame.withdrawal);
/** Does the frame count for the node's flow control? */
const isWork = (frame: Frame) => frame.events.length > 0 || Boolean(frame.withdrawal?.spans.length);

export class MemberLink {
  /** Consecutive frames are merged here for as long as their events fit into one batch. */
  readonly frames: Frame[] = [];
  readonly finder: Finder;
  hasJoined = false;
  /** Counts of the node's frames with events or spans. */
  #received = 0;
  #finished = 0;

  constructor(
    readonly connection: Connection,
    private readonly request: pb.ISubscribe,
    cluster: Cluster,
    clock: Clock,
    onFrame: () => void,
  ) {
    this.finder = new Finder(cluster, connection);
    connection.onFrame = ({ events: frame }) => {
      if (frame?.heartbeat) {
        this.finder.takeHeartbeat(frame.heartbeat, clock.nowMs);
      } else if (frame) {
        if (frame.warning) cluster.warn(`${connection.peer}: ${frame.warning}`);
        this.#add(this.#decode(frame));
        onFrame();
      }
    };
    connection.send({ subscribe: request });
  }

  /** Can further events join the first queued frame? */
  get canGrow(): boolean {
    const [first, second] = this.frames;
    return first !== undefined && !second && first.events.length > 0 && this.#hasRoom(first, 1);
  }

  /**
   * Tells the node that the program asks for more. Each queued batch counts as one unfinished frame. So a batch can
   * grow beyond two frames, and the node still notices a program that hangs in it.
   */
  askForMore(): void {
    const finished = this.#received - this.frames.filter(isWork).length;
    if (finished > this.#finished) this.connection.send({ ack: { finished } });
    this.#finished = finished;
  }

  #decode(frame: pb.IEvents): Frame {
    const epoch = toNumber(frame.epoch);
    let bytes = 0;
    const events = (frame.events ?? []).map((serialized, i) => {
      const event = decodeEvent(serialized, epoch, this.connection.typeNames);
      event.share = frame.eventShares?.[i];
      if (event.share === undefined || !frame.position) throw new Error('events without a share or a position');
      bytes += serialized.length;
      return event;
    });
    const { assignment, revoke, missed } = frame;
    const position = formatPosition(frame.position ?? '', epoch);
    const withdrawal = decodeWithdrawal(frame.withdrawn);
    return { assignment, revoke, missed, withdrawal, events, position, bytes, arrivedMs: performance.now() };
  }

  #add(frame: Frame): void {
    const last = this.frames.at(-1);
    const count = frame.events.length;
    if (count > 0 && (isNotice(frame) || !this.hasJoined)) throw new Error('events outside an assignment');
    if (isWork(frame)) this.#received++;
    if (frame.assignment) this.hasJoined = true;
    if (!last || isNotice(last) || isNotice(frame) || (count > 0 && !this.#hasRoom(last, count))) {
      this.frames.push(frame);
      return;
    }
    if (last.events.length === 0) last.arrivedMs = frame.arrivedMs;
    for (const event of frame.events) last.events.push(event);
    last.bytes += frame.bytes;
    last.position = frame.position || last.position;
  }

  #hasRoom({ events, bytes }: Frame, count: number): boolean {
    return events.length + count <= (this.request.group?.frameEvents ?? 0) && bytes < BATCH_BYTES_MAX;
  }
}
