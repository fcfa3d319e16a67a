// Consumes trades with any release of the TypeScript package, for ../clients.py.
import { createInterface } from 'node:readline';
import { Consumer } from '@sluice/client';

for await (const line of createInterface(process.stdin)) {
  const { op, address, name, count } = JSON.parse(line);
  const options = op === 'member' ? { group: true } : {};
  const consumer = await Consumer.connect({ addresses: [address], name, from: 'first', ...options });
  (await consumer.next()).commit();
  const begun = performance.now();
  let events = 0;
  while (events < count) {
    const batch = await consumer.next();
    for (const event of batch.events) events += event.price ? 1 : 0;
    batch.commit();
  }
  const seconds = (performance.now() - begun) / 1000;
  await consumer.close();
  console.log(JSON.stringify({ events_per_s: events / seconds }));
}
