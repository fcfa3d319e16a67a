// A client's view of its cluster: the settings from the options and the profile, and the choice of a node.
import { lookup } from 'node:dns/promises';
import { AuthError, ConfigError, messageOf, type SluiceError, UnavailableError } from '../errors.js';
import { type ConnectOptions, type Warn, warnerOf } from '../options.js';
import type { pb } from '../protobuf.js';
import { abortable, throwIfAborted } from '../wait.js';
import { type Address, DEFAULT_ADDRESS, formatAddress, isLoopback, parseAddress } from './address.js';
import { Connection } from './connection.js';
import { Credentials } from './credentials.js';
import { loadProfile } from './profile.js';
import { race } from './race.js';

const DEADLINE_MS = 120_000;
const AVOIDED_MAX = 64;

type Accept = (welcome: pb.IWelcome) => boolean;

export class Cluster {
  readonly deadlineMs: number;
  readonly warn: Warn;
  readonly #credentials: Credentials;
  readonly #hello: pb.IHello;
  /** In the order of the next attempt. */
  readonly #addresses: Address[];
  /** The IP addresses that the client has left, latest last. This orders the addresses of one host name. */
  #avoided: string[] = [];
  #hasConnected = false;

  constructor(options: ConnectOptions, hello: pb.IHello) {
    const name = options.profile ?? (options.addresses ? undefined : process.env.SLUICE_PROFILE);
    const profile = name ? loadProfile(name) : undefined;
    const { addresses = profile?.addresses ?? DEFAULT_ADDRESS, token, tokenFile } = options;
    const { ca = profile?.ca, cert = profile?.cert, key = profile?.key } = options;
    this.#addresses = (typeof addresses === 'string' ? addresses.split(',') : addresses).map(parseAddress);
    if (this.#addresses.length === 0) {
      throw new ConfigError(options.addresses ? "'addresses' is empty" : `no node of the profile ${name} has 'ingest'`);
    }
    const remote = this.#addresses.find((address) => !isLoopback(address));
    if (remote && (token || tokenFile) && !ca && !options.insecure) {
      throw new ConfigError(
        `the token would reach ${formatAddress(remote)} in clear text; set 'ca' for TLS, or 'insecure' to allow that`);
    }
    this.deadlineMs = options.deadlineMs ?? (profile?.retriesForever ? Infinity : DEADLINE_MS);
    this.warn = warnerOf(options);
    this.#credentials = new Credentials({ ca, cert, key, token, tokenFile }, this.warn);
    this.#hello = hello;
  }

  /** Tries each address once, and returns the first connection that is welcomed and accepted. */
  async connect(signal: AbortSignal | undefined, accept: Accept = () => true): Promise<Connection> {
    await abortable(this.#credentials.reload(), signal);
    try {
      const connection = await race(this.#addresses, signal, (address, lost) => this.#tryName(address, lost, accept));
      this.#rotate(this.#addresses.indexOf(connection.address));
      this.#hasConnected = true;
      return connection;
    } catch (error) {
      throwIfAborted(signal);
      throw summarize(flatten(error));
    }
  }

  /** Makes this connection's node the last choice of the next `connect`. */
  avoid({ address, ip }: Connection): void {
    this.#rotate(this.#addresses.indexOf(address) + 1);
    this.#avoided = [...this.#avoided.slice(-AVOIDED_MAX), ip];
  }

  #rotate(first: number): void {
    this.#addresses.push(...this.#addresses.splice(0, first));
  }

  async #tryName(address: Address, signal: AbortSignal, accept: Accept): Promise<Connection> {
    const found = await lookup(address.host, { all: true }).catch((cause: unknown) => {
      throw new UnavailableError(`${formatAddress(address)}: cannot resolve the name: ${messageOf(cause)}`, { cause });
    });
    const ips = [...new Set(found.map((entry) => entry.address))];
    ips.sort((a, b) => this.#avoided.lastIndexOf(a) - this.#avoided.lastIndexOf(b));
    return race(ips, signal, async (ip, lost) => {
      const { token, tls } = this.#credentials;
      const connection = new Connection(address, ip, { ...this.#hello, token }, tls);
      connection.isReconnect = this.#hasConnected;
      try {
        await abortable(connection.opened, lost);
        if (!accept(connection.welcome)) throw new UnavailableError(`${connection.peer}: the node is not suitable`);
        return connection;
      } catch (error) {
        connection.close();
        throw error;
      }
    });
  }
}

function flatten(error: unknown): unknown[] {
  return error instanceof AggregateError ? error.errors.flatMap(flatten) : [error];
}

/** A node that refuses the client says more about the cause than a node that is down, so it decides the class. */
function summarize(errors: unknown[]): SluiceError {
  const Kind = [AuthError, ConfigError].find((kind) => errors.some((error) => error instanceof kind));
  return new (Kind ?? UnavailableError)(`cannot connect: ${errors.map(messageOf).join('; ')}`);
}
