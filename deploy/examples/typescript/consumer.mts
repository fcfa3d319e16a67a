// Prints the trades of producer.mts from the cluster of $SLUICE_PROFILE. After a restart, it continues where it
// stopped. A second copy waits as a spare. docs/send/typescript.md shows how to run it.
import { Consumer } from '@sluice/client';

const consumer = await Consumer.connect({
  name: 'example',
  waitForName: true,
  from: 'first',
  pattern: { source: ['example'] },
  onRollback: ({ position }) => console.error(`a failover has removed the trades after ${position}`),
});
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => consumer.stop());

await consumer.run(({ events }) => {
  for (const event of events) {
    if (event.type === 'trade') console.log(event.id, event.symbol, event.price, event.size);
  }
});
