// Sends trades from standard input to the cluster of $SLUICE_PROFILE. docs/reference/typescript.md shows how.
// Each line has an id, a time, a symbol, a price and a size: T-1,2027-01-04T14:30:00.250Z,DEMO~,187.50,100
// The ids and times come from the input, so a second run stores no trade twice.
import { createInterface } from 'node:readline';
import { Producer } from '@sluice/client';

const producer = await Producer.connect();
for await (const line of createInterface({ input: process.stdin })) {
  const [id, time = '', symbol, price = '', size = ''] = line.split(',');
  await producer.ready();
  void producer.send({ type: 'trade', source: 'example', id, timestamp: new Date(time), symbol, price, size });
}
await producer.close(); // throws if any trade has no receipt
