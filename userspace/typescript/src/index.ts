// The public API of the package. docs/send/typescript.md is its guide, and docs/reference/clients.md its contract.
/// <reference lib="esnext.disposable" preserve="true" />
export {
  AbortError, AuthError, ClosedError, ConfigError, DataError, FlushError, InUseError, RefusedError, RequestError,
  RetentionError, RollbackError, SluiceError, UnavailableError, WindowFullError, WithdrawalError,
} from './errors.js';
export { comparePositions } from './event/position.js';
export type * from './event/types.js';
export type { Abortable, ConnectOptions } from './options.js';
export { Consumer } from './read/consumer.js';
export type { Assignment, Batch, ConsumerOptions, GrantedShare, Span, Withdrawal } from './read/types.js';
export { Producer } from './send/producer.js';
export type { ProducerOptions, Receipt } from './send/types.js';
export { UdpSender, type UdpOptions } from './send/udp.js';
