// Sends events over UDP, as numbered batches of one datagram each.
import { randomUUID } from 'node:crypto';
import { createSocket, type Socket } from 'node:dgram';
import type { LookupAddress } from 'node:dns';
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import { isIP } from 'node:net';
import {
  ClosedError, ConfigError, countEvents, DataError, messageOf, UnavailableError, WindowFullError,
} from '../errors.js';
import { encodeEvent, NO_TYPE_NAMES } from '../event/encode.js';
import { eventBytes, SlabWriter } from '../event/slab.js';
import type { EventInput } from '../event/types.js';
import { parseAddress } from '../net/address.js';
import { checkOptions, FUNCTION, integer, NAME, type Rules, TEXT, type Warn, warnerOf } from '../options.js';
import { pb } from '../protobuf.js';
import { Condition } from '../wait.js';
import { watchExit } from './exit.js';

/** The options of `UdpSender.connect`. UDP has no TLS, so it takes no profile. */
export interface UdpOptions {
  /** A node's UDP port, as `host:port`. The sender follows a host name to a new IP address. */
  address: string;
  /** The name under which the cluster tracks gaps. Two senders need two names. Default: a random name. */
  name?: string | undefined;
  /** The largest datagram. Default: 1400, which needs no fragmentation on Ethernet and in most tunnels. */
  datagramBytes?: number | undefined;
  /** Gets the first network error since the last `flush`. Default: `process.emitWarning`. */
  onWarning?: ((message: string) => void) | undefined;
}

const RULES: Rules<UdpOptions> = { address: TEXT, name: NAME, datagramBytes: integer(256, 65507), onWarning: FUNCTION };
const BATCH_OVERHEAD_BYTES = 14; // the sequence number, its mark, and the tag and length of the name
const BATCH_EVENTS_MAX = 1024;
const QUEUED_BYTES_MAX = 16 * 1024 * 1024;
const HEARTBEAT_MS = 1000;
// Both count heartbeats. Errors end when the old host is gone, which is before the name has its new address.
const RESOLVE_BEATS = 30;
const DOUBT_BEATS = 60;

/** Prefers IPv4, on which nodes listen by default. */
const resolve = (host: string): Promise<LookupAddress[]> => lookup(host, { all: true, verbatim: false });

async function openSocket(ip: LookupAddress, port: number): Promise<Socket> {
  const socket = createSocket(ip.family === 6 ? 'udp6' : 'udp4');
  try {
    socket.connect(port, ip.address);
    await once(socket, 'connect');
    return socket.unref();
  } catch (error) {
    socket.close();
    throw error;
  }
}

/** Sends events over UDP, without receipts, retries or TLS. Events from one turn of the event loop share datagrams. */
export class UdpSender implements AsyncDisposable {
  readonly #address: string;
  readonly #name: string;
  readonly #warn: Warn;
  readonly #roomBytes: number;
  readonly #slabs = new SlabWriter();
  readonly #progress = new Condition();
  readonly #forgetExit = watchExit({
    isBusy: () => this.#finished < this.#started || this.#events.length > 0,
    describeLoss: () => this.#describeLoss(),
    onSignal: () => this.#closing || this.#sendRest(),
  });
  /** An empty batch after the last events lets the cluster notice that their datagram was lost. */
  readonly #heartbeat = setInterval(() => this.#sendHeartbeat(), HEARTBEAT_MS).unref();
  #socket: Socket;
  #ip: string;
  #beats = 0;
  /** Until this beat, each one resolves the name. */
  #doubtUntil = 0;
  #resolving = false;
  #events: Uint8Array[] = [];
  #bytes = 0;
  #immediate: NodeJS.Immediate | undefined;
  /** The number of the last datagram. All heartbeats of a pause have the same one, so a lost one leaves no gap. */
  #seq = 0;
  #isIdle = false;
  /** How many datagrams the socket was given, and has finished. */
  #started = 0;
  #finished = 0;
  #queuedBytes = 0;
  #error: UnavailableError | undefined;
  #closing: Promise<void> | undefined;

  /** Resolves the address and opens a socket. UDP cannot tell whether a node is listening. */
  static async connect(options: UdpOptions): Promise<UdpSender> {
    checkOptions(options, RULES);
    const { address } = options;
    if (!address) throw new ConfigError("UDP needs the option 'address'");
    const { host, port } = parseAddress(address);
    try {
      const ip = (await resolve(host))[0]!;
      return new UdpSender(await openSocket(ip, port), ip.address, options);
    } catch (cause) {
      throw new UnavailableError(`${address}: ${messageOf(cause)}`, { cause });
    }
  }

  private constructor(socket: Socket, ip: string, options: UdpOptions) {
    this.#socket = socket.on('error', (error) => this.#noteError(error));
    this.#ip = ip;
    this.#address = options.address;
    this.#name = options.name ?? `typescript-${randomUUID().slice(-12)}`;
    this.#warn = warnerOf(options);
    this.#roomBytes = (options.datagramBytes ?? 1400) - BATCH_OVERHEAD_BYTES - Buffer.byteLength(this.#name);
  }

  /** Queues an event. Throws a `DataError` if it is invalid or too large, and a `WindowFullError` beyond 16 MiB. */
  send(event: EventInput | Uint8Array): void {
    if (this.#closing) throw new ClosedError('the sender is closed');
    if (this.#queuedBytes >= QUEUED_BYTES_MAX) throw new WindowFullError('the queue is full; await flush()');
    const { span } = encodeEvent(event, NO_TYPE_NAMES, this.#slabs);
    const { size } = span;
    if (size > this.#roomBytes) {
      throw new DataError(`an event of ${size} bytes is too large; raise 'datagramBytes', or use a Producer`);
    }
    if (this.#bytes + size > this.#roomBytes || this.#events.length === BATCH_EVENTS_MAX) this.#sendDatagram();
    this.#events.push(eventBytes(span));
    this.#bytes += size;
    this.#immediate ??= setImmediate(() => this.#sendDatagram());
  }

  /** Waits until the kernel has all earlier events. Throws if the network has reported an error since the last call. */
  async flush(): Promise<void> {
    if (this.#events.length > 0) this.#sendDatagram();
    const last = this.#started;
    while (this.#finished < last) await this.#progress.wait();
    const error = this.#error;
    this.#error = undefined;
    if (error) throw error;
  }

  /** Flushes, and closes the socket. */
  close(): Promise<void> {
    if (this.#closing) return this.#closing.catch(() => {});
    clearInterval(this.#heartbeat);
    this.#sendRest();
    this.#closing = this.flush().finally(() => {
      this.#forgetExit();
      this.#socket.close();
    });
    return this.#closing;
  }

  /** Closes the sender at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #sendRest(): void {
    if (this.#events.length > 0) this.#sendDatagram();
    if (this.#seq > 0) this.#sendDatagram(); // the last heartbeat
  }

  #sendHeartbeat(): void {
    if (this.#seq > 0 && this.#queuedBytes === 0) this.#sendDatagram();
    if (++this.#beats % RESOLVE_BEATS === 0 || this.#beats <= this.#doubtUntil) void this.#followName();
  }

  /** Moves to a new socket if the name has lost the address in use. Sending continues meanwhile. */
  async #followName(): Promise<void> {
    const { host, port } = parseAddress(this.#address);
    if (this.#resolving || isIP(host)) return;
    this.#resolving = true;
    try {
      const ips = await resolve(host);
      if (ips.some(({ address }) => address === this.#ip)) return;
      const socket = await openSocket(ips[0]!, port);
      if (this.#closing) return void socket.close();
      this.#socket.close();
      this.#socket = socket.on('error', (error) => this.#noteError(error));
      this.#ip = ips[0]!.address;
    } catch {
      this.#doubtUntil = this.#beats + DOUBT_BEATS; // the old address stays, and may still work
    } finally {
      this.#resolving = false;
    }
  }

  #sendDatagram(): void {
    if (this.#events.length > 0 || !this.#isIdle) this.#seq++;
    this.#isIdle = this.#events.length === 0;
    this.#started++;
    const batch = { events: this.#events, producer: this.#name, seq: this.#seq, consecutive: true };
    const datagram = pb.EventBatch.encode(batch).finish();
    clearImmediate(this.#immediate);
    this.#immediate = undefined;
    this.#events = [];
    this.#bytes = 0;
    this.#queuedBytes += datagram.length;
    this.#socket.send(datagram, (error) => {
      this.#finished++;
      this.#queuedBytes -= datagram.length;
      if (error) this.#noteError(error);
      this.#progress.notify();
    });
  }

  #noteError(cause: Error): void {
    this.#doubtUntil = this.#beats + DOUBT_BEATS;
    if (this.#error) return;
    this.#error = new UnavailableError(`${this.#address}: datagrams were lost: ${cause.message}`, { cause });
    this.#error.mayBeStored = true;
    this.#warn(this.#error.message);
  }

  #describeLoss(): string | undefined {
    if (this.#socket.getSendQueueCount() > 0) return 'queued datagrams were not sent';
    return this.#events.length > 0 ? `${countEvents(this.#events.length)} did not go out over UDP` : undefined;
  }
}
