// Lets the nodes track a producer over all its connections: see Hello.run in wire.proto.
import { randomBytes } from 'node:crypto';
import { type pb, toInt64, toNumber } from '../protobuf.js';

export class Run {
  /** The number of the last request. */
  request = 0;

  /** Each connection reads the hello anew. */
  constructor(readonly hello: pb.IHello) {
    this.begin();
  }

  /** Also after events were given up, so that their time does not count as watched. */
  begin(): void {
    if (!this.hello.history) this.hello.run = toInt64(randomBytes(8).readBigUInt64BE() >> 2n);
    this.hello.stored = undefined;
  }

  takeReceipt({ request, accepted }: pb.IReceipt): void {
    if (accepted) this.hello.stored = Math.max(toNumber(this.hello.stored), toNumber(request));
  }
}
