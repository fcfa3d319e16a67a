// Loads the token and the PEM files for each connection, and keeps the last valid ones during a renewal.
import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { createSecureContext, type SecureContext } from 'node:tls';
import { ConfigError, messageOf } from '../errors.js';
import type { ConnectOptions, Warn } from '../options.js';

const TOKEN_BYTES_MAX = 8192;
const TOKEN_WAIT_MS = 10_000;

type Sources = Pick<ConnectOptions, 'ca' | 'cert' | 'key' | 'token' | 'tokenFile'>;

export class Credentials {
  tls: SecureContext | undefined;
  token: Buffer | undefined;
  readonly #sources: Sources;
  readonly #warn: Warn;

  constructor(sources: Sources, warn: Warn) {
    if (!sources.cert !== !sources.key) throw new ConfigError("'cert' and 'key' must be given together");
    if (sources.cert && !sources.ca) throw new ConfigError("'cert' needs 'ca', to verify the nodes");
    if (sources.token && sources.tokenFile) throw new ConfigError("give either 'token' or 'tokenFile'");
    this.#sources = sources;
    this.#warn = warn;
  }

  /** Only the first call can throw a ConfigError. */
  async reload(): Promise<void> {
    this.tls = await this.#load('TLS credentials', loadTls, this.tls);
    this.token = await this.#load('token', loadToken, this.token);
  }

  async #load<T>(what: string, load: (sources: Sources) => T | Promise<T>, previous: T): Promise<T> {
    try {
      return await load(this.#sources);
    } catch (cause) {
      const message = `cannot load the ${what}: ${messageOf(cause)}`;
      if (!previous) throw new ConfigError(message, { cause });
      this.#warn(`${message}; using the previous ${what}`);
      return previous;
    }
  }
}

const isPemText = (source: string) => source.includes('-----BEGIN');
const readPem = (source: string) => isPemText(source) ? source : readFileSync(source, 'utf8');
const describe = (source = '') => isPemText(source) ? 'the PEM text' : source;

/** Node silently ignores an empty or truncated CA, so each certificate is parsed here. */
function readCertificates(source: string): string {
  const pem = readPem(source);
  const begin = '-----BEGIN CERTIFICATE-----';
  try {
    const [, first = '', ...others] = pem.split(begin);
    return [first, ...others].map((body) => new X509Certificate(begin + body).toString()).join('');
  } catch (cause) {
    throw new Error(`${describe(source)} is not a valid PEM certificate`, { cause });
  }
}

function loadTls({ ca, cert, key }: Sources): SecureContext | undefined {
  if (!ca) return undefined;
  const pems = { ca: readCertificates(ca), cert: cert && readCertificates(cert), key: key && readPem(key) };
  try {
    if (pems.key === '') throw new Error('the file is empty');
    return createSecureContext({ ...pems, minVersion: 'TLSv1.3' });
  } catch (cause) {
    throw new Error(`${describe(key)} is not the private key for ${describe(cert)}: ${messageOf(cause)}`, { cause });
  }
}

/** The timer keeps the process alive, so that a promise that never settles cannot end the program silently. */
function callTokenFunction(getToken: () => string | Promise<string>): Promise<string> {
  return new Promise((resolve, reject) => {
    const token = Promise.resolve(getToken());
    const message = `the token function has not returned within ${TOKEN_WAIT_MS / 1000} s`;
    const timer = setTimeout(() => reject(new Error(message)), TOKEN_WAIT_MS);
    void token.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}

/** Skips comments, as a node does in its file of tokens. JavaScript counts a byte order mark as white space. */
function firstToken(text: string): string {
  const lines = text.split('\n').map((line) => line.replace(/(^|\s)#.*/, '').trim());
  return lines.find((line) => /^\S*[A-Za-z0-9]/.test(line)) ?? '';
}

async function loadToken({ token, tokenFile }: Sources): Promise<Buffer | undefined> {
  const source = tokenFile ? firstToken(readFileSync(tokenFile, 'utf8')) : token;
  if (source === undefined) return undefined;
  const text = typeof source === 'string' ? source : await callTokenFunction(source);
  const bytes = Buffer.from(text.replace(/\r?\n$/, ''));
  if (bytes.length === 0 || bytes.length > TOKEN_BYTES_MAX) {
    throw new Error(`${tokenFile ?? 'a token'} must have 1 to ${TOKEN_BYTES_MAX} bytes`);
  }
  return bytes;
}
