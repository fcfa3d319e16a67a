// One connection to a node: TLS, the greeting, frames, and the detection of silence.
import * as net from 'node:net';
import * as tls from 'node:tls';
import {
  AuthError, ConfigError, InUseError, messageOf, RequestError, RetentionError, RollbackError, type SluiceError,
  UnavailableError,
} from '../errors.js';
import type { TypeNames } from '../event/encode.js';
import { pb, writerInto } from '../protobuf.js';
import { Clock } from '../wait.js';
import { type Address, formatAddress } from './address.js';
import { FrameParser } from './frames.js';

const PROTOCOL = 1;
const SILENCE_MS_MAX = 10_000;
const PORT_HINT = 'is this the port for events?';

export class Connection {
  /** The node's address, for messages. */
  readonly peer: string;
  /** Resolves when the node has welcomed the client, and rejects if the connection ends before that. */
  readonly opened: Promise<void>;
  /** Resolves with the reason for which the connection ended. */
  readonly closed: Promise<SluiceError>;
  welcome: pb.IWelcome = {};
  typeNames: TypeNames = new Map();
  /** Gets all frames except the welcome and errors. An exception ends the connection. */
  onFrame: (frame: pb.ServerFrame) => void = () => {};
  /** The client has been connected before, so a failure does not suggest a wrong port. */
  isReconnect = false;
  /** The wall-clock time of the last frame other than an error. Unlike `silentMs`, it reveals a frozen process. */
  heardAt = Date.now();

  readonly #socket: net.Socket;
  readonly #parser = new FrameParser();
  readonly #clock = new Clock(() => this.#checkSilence());
  #heardMs = 0;
  #isWelcomed = false;
  readonly #opening = Promise.withResolvers<void>();
  readonly #closing = Promise.withResolvers<SluiceError>();

  constructor(readonly address: Address, readonly ip: string, hello: pb.IHello, secureContext?: tls.SecureContext) {
    this.peer = formatAddress(address) + (ip === address.host ? '' : ` (${ip})`);
    this.opened = this.#opening.promise;
    this.closed = this.#closing.promise;
    void this.closed.then(this.#opening.reject);
    const target = { host: ip, port: address.port };
    const servername = net.isIP(address.host) ? undefined : address.host;
    const greet = () => this.send({ hello: { ...hello, protocol: PROTOCOL, typesWanted: true } });
    this.#socket = secureContext
      ? tls.connect({ ...target, servername, secureContext, rejectUnauthorized: true, checkServerIdentity }, greet)
      : net.connect(target, greet);
    this.#socket.setNoDelay(true);
    this.#socket.on('data', (chunk: Buffer) => this.#receive(chunk));
    this.#socket.on('error', (error) => this.#end(this.#socketError(error)));
    this.#socket.on('close', () => this.close(this.#withHint('the node closed the connection')));
  }

  get isOpen(): boolean {
    return !this.#socket.destroyed;
  }

  /** How long the client has been listening without getting any input. */
  get silentMs(): number {
    return this.#clock.nowMs - this.#heardMs;
  }

  send(frame: pb.IClientFrame, expectedBytes = 128): void {
    const writer = writerInto(Buffer.allocUnsafe(expectedBytes));
    if (this.#socket.writable) this.#socket.write(pb.ClientFrame.encode(frame, writer.fork()).ldelim().finish(true));
  }

  setPaused(isPaused: boolean): void {
    if (isPaused) this.#socket.pause();
    else this.#socket.resume();
  }

  /** Lets the process exit while this connection is open. */
  unref(): void {
    this.#socket.unref();
  }

  close(why = 'the client closed the connection'): void {
    this.#end(new UnavailableError(`${this.peer}: ${why}`));
  }

  /** Closes after the node has read all output. Closing with unread input would reset the connection instead. */
  finish(): Promise<SluiceError> {
    this.onFrame = () => {};
    this.#socket.resume().end();
    return this.closed;
  }

  #end(reason: SluiceError): void {
    this.#clock.stop();
    this.#socket.destroy();
    this.#closing.resolve(reason);
  }

  #withHint(why: string): string {
    return this.#isWelcomed || this.isReconnect ? why : `${why}; ${PORT_HINT}`;
  }

  #checkSilence(): void {
    if (this.#socket.isPaused()) this.#heardMs = this.#clock.nowMs;
    if (this.silentMs >= SILENCE_MS_MAX) this.close(this.#withHint(`no response for ${SILENCE_MS_MAX / 1000} s`));
  }

  #receive(chunk: Buffer): void {
    if (this.#isWelcomed) this.#heardMs = this.#clock.nowMs; // a trickle of bytes does not prolong the greeting
    try {
      for (const frame of this.#parser.push(chunk)) {
        if (!this.isOpen) return;
        if (frame.error) return this.#end(nodeError(this.peer, frame.error));
        this.heardAt = Date.now();
        if (this.#isWelcomed) this.onFrame(frame);
        else this.#takeWelcome(frame);
      }
    } catch (error) {
      this.close(this.#withHint(`invalid response (${messageOf(error)})`));
    }
  }

  #takeWelcome({ welcome }: pb.ServerFrame): void {
    if (welcome?.protocol !== PROTOCOL) throw new Error(`expected a welcome for protocol ${PROTOCOL}`);
    this.welcome = welcome;
    this.typeNames = new Map(welcome.types?.map(({ type, name }) => [type ?? 0, name ?? '']));
    this.#isWelcomed = true;
    this.#heardMs = this.#clock.nowMs;
    this.#opening.resolve();
  }

  #socketError(cause: Error & { code?: string; reason?: string }): SluiceError {
    const why = cause.reason ?? cause.message;
    const code = cause.code ?? '';
    if (this.#socket instanceof tls.TLSSocket && this.#socket.authorizationError) {
      return new AuthError(`${this.peer}: the CA does not vouch for the node's certificate: ${why}`, { cause });
    }
    if (code.endsWith('ALERT_CERTIFICATE_REQUIRED')) {
      return new AuthError(`${this.peer}: the node needs a client certificate; set 'cert' and 'key'`, { cause });
    }
    if (/^ERR_SSL_.*ALERT/.test(code) && !this.#isWelcomed) {
      return new AuthError(`${this.peer}: the node refused the client's certificate: ${why}`, { cause });
    }
    if (code.startsWith('ERR_SSL_') && !this.#isWelcomed) {
      return new ConfigError(`${this.peer}: the client has a CA, but this port does not use TLS: ${why}`, { cause });
    }
    return new UnavailableError(`${this.peer}: ${code === 'ECONNREFUSED' ? 'connection refused' : why}`, { cause });
  }
}

/** Identifies a node by its role instead of its host name. Node escapes commas within a name, so splitting is safe. */
function checkServerIdentity(_host: string, certificate: tls.PeerCertificate): Error | undefined {
  const isNode = certificate.subjectaltname?.split(', ').some((name) => name.startsWith('URI:urn:sluice:node:'));
  return isNode ? undefined : new Error('the certificate does not have the role node');
}

function nodeError(peer: string, error: pb.IError): SluiceError {
  const message = `${peer}: ${error.message?.replace(/\p{Cc}/gu, ' ') || `error ${error.code}`}`;
  switch (error.code) {
    case pb.ErrorCode.ERROR_UNAUTHENTICATED:
    case pb.ErrorCode.ERROR_TOKEN_EXPIRED:
    case pb.ErrorCode.ERROR_NOT_PERMITTED:
    case pb.ErrorCode.ERROR_HISTORY_NOT_PERMITTED:
    case pb.ErrorCode.ERROR_READING_NOT_PERMITTED: return new AuthError(message);
    case pb.ErrorCode.ERROR_TLS_REQUIRED:
    case pb.ErrorCode.ERROR_WRONG_PORT: return new ConfigError(message);
    case pb.ErrorCode.ERROR_SUBSCRIPTION: return new RequestError(message);
    case pb.ErrorCode.ERROR_SUBSCRIPTION_IN_USE: return new InUseError(message);
    case pb.ErrorCode.ERROR_TAKEN_BACK: return new RollbackError(message, error.position ?? '');
    case pb.ErrorCode.ERROR_LOG_BEGINS_LATER: return new RetentionError(message, error.position ?? '');
    default: return new UnavailableError(message);
  }
}
