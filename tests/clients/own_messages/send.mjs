// send.mjs ADDRESS PROTO - the JavaScript program of test_own_messages.py.
import { once } from 'node:events';
import { createRequire } from 'node:module';

const load = createRequire(new URL('../../../userspace/typescript/dist/', import.meta.url));
const Execution = load('protobufjs').loadSync(process.argv[3]).lookupType('firm.Execution');
const producer = await load('./index.js').Producer.connect({ addresses: process.argv[2] });
const timestamp = new Date();

const send = (typeName, id, body) =>
  producer.send({ type: 'custom', typeName, source: 'oms', symbol: 'AAPL', id, timestamp, body }).then(
    (receipt) => receipt.duplicate ? 'DUPLICATE' : 'ACCEPTED',
    (error) => error.reason ? `${error.reason} ${error.detail}` : `${error.name} ${error.message}`);

console.log(await send('news', 'first', ''));
await once(process.stdin, 'data');
const tags = Object.fromEntries('abcdefgh'.split('').map((key) => [key, 'v']));
const good = Execution.fromObject({ account: 'ACC1', qty: '9007199254740993', tags });
const results = await Promise.all([
  send('execution', 'good', Execution.encode(good)),
  send('execution', 'good', { serializeBinary: () => Execution.encode(good).finish() }),
  send('execution', 'bad', Uint8Array.of(10, 1, 255)),
  send('nothing', 'unknown', ''),
  send('execution', 'empty', Execution.encode({})),
]);
console.log(results.join('\n'));
await producer.close();
