/** Runs BullMQ until it is killed, and prints the time and the ID of each job that was added. The arguments are ioredis's options as JSON, and the queue. */
import { QueueApplication } from '../queue-application.ts';

const [options = '', name = ''] = process.argv.slice(2);
const { acknowledged } = new QueueApplication(JSON.parse(options) as object, { name, intervalMs: 50 });
let printed = 0;
setInterval(() => {
  for (const id of [...acknowledged].slice(printed)) console.log(Date.now(), id);
  printed = acknowledged.size;
}, 5);
