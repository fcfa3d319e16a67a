// Checks a consumer's options, and builds its Subscribe requests.
import { randomInt } from 'node:crypto';
import { hostname } from 'node:os';
import { types } from 'node:util';
import { ConfigError, messageOf } from '../errors.js';
import { parsePosition, POSITION } from '../event/position.js';
import { json, time } from '../event/values.js';
import {
  checkOptions, CONNECT_RULES, either, FLAG, FUNCTION, integer, isRecord, NAME, type Rule, type Rules, shortText,
  TEXT, type Warn, word,
} from '../options.js';
import { pb } from '../protobuf.js';
import type { ConsumerOptions } from './types.js';

export const BATCH_EVENTS = 1000;
const STALL_MS = 300_000;
const GROUP_SHARES_MAX = 64;
const HEARTBEAT_MS = 3000;
const HOST_BYTES_MAX = 64;
const MEMBER_NAME_BYTES_MAX = 80;
const PATTERN_BYTES_MAX = 16384;

// On the wire, the time 0 means that no time is given.
const TIME: Rule = [
  'a Date or bigint after the start of 1970',
  (value) => (typeof value === 'bigint' || types.isDate(value)) && Number(value) > 0,
];

const RULES: Rules<ConsumerOptions> = {
  ...CONNECT_RULES,
  name: NAME,
  group: FLAG,
  stallMs: integer(1),
  lastGeneration: ['a generation', (value) => typeof value === 'string' && /^(\d{14}-\d{16}-\w{8})?$/.test(value)],
  memberName: either(shortText(MEMBER_NAME_BYTES_MAX), word('')),
  onAssign: FUNCTION,
  onRevoke: FUNCTION,
  pattern: either(TEXT, ['an object', isRecord]),
  from: either(word('first'), word('now'), TIME),
  after: [
    'a position such as 1-42-7@2',
    (value) => value === null || (typeof value === 'string' && POSITION.test(value)),
  ],
  to: either(word('now'), TIME),
  shares: integer(1, 1024),
  share: either(integer(0, 1023), word('any')),
  waitForName: FLAG,
  batchEvents: integer(1),
  batchMs: integer(0),
  onRollback: FUNCTION,
  onRetention: FUNCTION,
  onWithdrawal: FUNCTION,
  ignoreWithdrawals: FLAG,
};

/** Returns the part of the request that is the same for all connections. */
export function baseRequest(options: ConsumerOptions): pb.ISubscribe {
  checkOptions(options, RULES);
  const { name, from, to, shares, share } = options;
  const group = membership(options);
  const onWithdrawal = withdrawalMode(options);
  if (!group && (share === undefined) !== (shares === undefined)) {
    throw new ConfigError("give 'share' and 'shares' together");
  }
  if (!group && 'after' in options && options.after === undefined && from === undefined) {
    throw new ConfigError("'after' has no position, so say where to begin: add from: 'first' or from: 'now'");
  }
  if (share === 'any' && (!name || options.after !== undefined)) {
    throw new ConfigError("share: 'any' needs a 'name', and cannot be combined with 'after'");
  }
  try {
    const pattern = json(options.pattern, 'pattern', false) ?? '';
    if (Buffer.byteLength(pattern) > PATTERN_BYTES_MAX) throw new Error(`pattern exceeds ${PATTERN_BYTES_MAX} bytes`);
    if (pattern.includes('\0')) throw new Error('pattern contains a NUL');
    return {
      name, pattern, shares, group, onWithdrawal,
      session: name ? randomInt(1, 2 ** 48) : undefined,
      fromFirst: from === 'first' || (from === undefined && options.after === null),
      fromTimeNs: typeof from === 'string' ? undefined : time(from, 'from'),
      toNow: to === 'now',
      toTimeNs: typeof to === 'string' ? undefined : time(to, 'to'),
      heartbeatMs: HEARTBEAT_MS,
    };
  } catch (error) {
    throw new ConfigError(messageOf(error));
  }
}

function withdrawalMode({ onWithdrawal, ignoreWithdrawals }: ConsumerOptions): pb.OnWithdrawal {
  if (onWithdrawal && ignoreWithdrawals) throw new ConfigError("give 'onWithdrawal' or 'ignoreWithdrawals', not both");
  if (onWithdrawal) return pb.OnWithdrawal.ON_WITHDRAWAL_UNDO;
  return ignoreWithdrawals ? pb.OnWithdrawal.ON_WITHDRAWAL_IGNORE : pb.OnWithdrawal.ON_WITHDRAWAL_FAIL;
}

function membership(options: ConsumerOptions): pb.IMembership | undefined {
  const { group, name, shares = 0, stallMs = STALL_MS, batchMs = 0, batchEvents = BATCH_EVENTS } = options;
  const excluded: (keyof ConsumerOptions)[] = group
    ? ['after', 'to', 'share', 'waitForName', 'onRollback']
    : ['stallMs', 'lastGeneration', 'memberName', 'onAssign', 'onRevoke'];
  const wrong = excluded.find((option) => options[option] !== undefined && options[option] !== false);
  if (wrong) throw new ConfigError(`'${wrong}' ${group ? 'cannot be combined with' : 'needs'} 'group'`);
  if (!group) return undefined;
  if (!name) throw new ConfigError("'group' needs a 'name'");
  if (shares > GROUP_SHARES_MAX) throw new ConfigError(`a group has at most ${GROUP_SHARES_MAX} shares`);
  if (batchMs >= stallMs) throw new ConfigError("'batchMs' must be less than 'stallMs'");
  const memberName = options.memberName || defaultMemberName();
  return { stallS: Math.ceil(stallMs / 1000), frameEvents: batchEvents, memberName };
}

function defaultMemberName(): string {
  const host = hostname();
  const { read } = new TextEncoder().encodeInto(host, new Uint8Array(HOST_BYTES_MAX));
  return `${host.slice(0, read)}/${process.pid}`;
}

/** Only this package calls a cancel's type 'cancel'. A user's own type may have that name, so this is no error. */
export function warnOfCancelType({ pattern }: pb.ISubscribe, warn: Warn): void {
  try {
    if (!(JSON.parse(pattern ?? '') as { type?: unknown[] }).type?.includes('cancel')) return;
  } catch {
    return; // the node reports an invalid pattern
  }
  warn("the pattern's type 'cancel' matches no cancel; use the type 'trade', or cancels: [{ exists: true }]");
}

/** Without a position, the request begins where the options say. */
export function requestAfter(base: pb.ISubscribe, share: number, position: string | undefined): pb.ISubscribe {
  if (position === undefined) return { ...base, share };
  const { id, epoch } = parsePosition(position);
  // A node's warning about a position without an epoch is lost with a name, so assume the earliest possible epoch.
  const afterEpoch = epoch || (base.name ? Number(id.split('-')[0]) : 0);
  return { ...base, share, after: id, afterEpoch, fromFirst: id === '', fromTimeNs: undefined };
}
