// The options that all clients share, and their checks at run time for callers without a type checker.
import { ConfigError } from './errors.js';

/** The options of a call that can be cancelled. */
export interface Abortable {
  /** Ends the call with an `AbortError`. */
  signal?: AbortSignal | undefined;
}

/** How to reach a cluster. An explicit option replaces the profile's value. */
export interface ConnectOptions extends Abortable {
  /** A path with a slash, or a name below `~/.config/sluice`. Default without `addresses`: `$SLUICE_PROFILE`. */
  profile?: string | undefined;
  /** The nodes' ports for events, as `host:port`. Default without a profile: `127.0.0.1:7400`. */
  addresses?: string | readonly string[] | undefined;
  /** The cluster's CA, as a file name or as PEM text. A CA turns TLS on. */
  ca?: string | undefined;
  /** The client's certificate, as a file name or as PEM text. */
  cert?: string | undefined;
  /** The certificate's private key, as a file name or as PEM text. */
  key?: string | undefined;
  /** A token, or a function that is called for each connection. */
  token?: string | (() => string | Promise<string>) | undefined;
  /** A file with a token, which is read for each connection. */
  tokenFile?: string | undefined;
  /** Allows sending the token without TLS to an address other than loopback. */
  insecure?: boolean | undefined;
  /** How long to retry. Default: 120,000, or `Infinity` with `retry: forever` in the profile. */
  deadlineMs?: number | undefined;
  /** Gets problems that no call reports, such as a lost connection. Default: `process.emitWarning`. */
  onWarning?: ((message: string) => void) | undefined;
}

export type Rule = readonly [expected: string, test: (value: unknown) => boolean];
export type Rules<Options> = Record<keyof Options, Rule>;
export type Warn = (message: string) => void;

const isText = (value: unknown) => typeof value === 'string' && value !== '' && value.isWellFormed();

export const TEXT: Rule = ['a non-empty string', isText];
export const FLAG: Rule = ['true or false', (value) => typeof value === 'boolean'];
export const FUNCTION: Rule = ['a function', (value) => typeof value === 'function'];
export const NAME = shortText(64);

export function shortText(bytesMax: number): Rule {
  return [
    `1 to ${bytesMax} bytes of text without a NUL`,
    (value) => isText(value) && Buffer.byteLength(`${value}`) <= bytesMax && !`${value}`.includes('\0'),
  ];
}

export function integer(min: number, max = 2 ** 31 - 1): Rule {
  return [
    `an integer from ${min} to ${max}`,
    (value) => typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max,
  ];
}

export function word(expected: string): Rule {
  return [`'${expected}'`, (value) => value === expected];
}

export function either(...rules: Rule[]): Rule {
  return [rules.map(([expected]) => expected).join(' or '), (value) => rules.some(([, test]) => test(value))];
}

export const ABORTABLE_RULES: Rules<Abortable> = {
  signal: ['an AbortSignal', (value) => value instanceof AbortSignal],
};

export const CONNECT_RULES: Rules<ConnectOptions> = {
  ...ABORTABLE_RULES,
  profile: TEXT,
  addresses: either(TEXT, ['an array of strings', (value) => Array.isArray(value) && value.every(isText)]),
  ca: TEXT,
  cert: TEXT,
  key: TEXT,
  token: either(TEXT, FUNCTION),
  tokenFile: TEXT,
  insecure: FLAG,
  deadlineMs: ['a positive number', (value) => typeof value === 'number' && value > 0],
  onWarning: FUNCTION,
};

/** Is this an object whose data is in its properties, unlike an array, a Map or a promise? */
export function isRecord(value: unknown): boolean {
  return Object.prototype.toString.call(value) === '[object Object]';
}

/** Throws a ConfigError for an unknown or invalid option. The message omits the value, which may be a secret. */
export function checkOptions(options: object, rules: Record<string, Rule>): void {
  if (!isRecord(options)) throw new ConfigError('the options must be an object');
  for (const [name, value] of Object.entries(options)) {
    const rule = Object.hasOwn(rules, name) ? rules[name] : undefined;
    if (!rule) throw new ConfigError(`unknown option '${name}'; the options are ${Object.keys(rules).join(', ')}`);
    const [expected, test] = rule;
    if (value !== undefined && !test(value)) throw new ConfigError(`the option '${name}' must be ${expected}`);
  }
}

export function signalOf(options: Abortable | undefined): AbortSignal | undefined {
  if (options !== undefined) checkOptions(options, ABORTABLE_RULES);
  return options?.signal;
}

/** The program's callback runs in a microtask, so that it cannot interrupt a change of the client's state. */
export function warnerOf({ onWarning }: Pick<ConnectOptions, 'onWarning'>): Warn {
  if (onWarning) return (message) => queueMicrotask(() => onWarning(message));
  return (message) => process.emitWarning(message, 'SluiceWarning');
}
