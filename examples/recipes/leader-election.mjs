// Run this on several machines. If the leader fails or is cut off, another one takes over after 5 seconds
// (`ttl`).
import { hostname } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, KvraftError } from 'kvraft/client';

const db = await connect({ servers: 'localhost:8000' });
const election = db.election('workers/leader', { ttl: 5_000 });
const me = `${hostname()}:${process.pid}`;

for (;;) {
  const leadership = await election.campaign(me);
  console.log('elected');
  try {
    while (!leadership.signal.aborted) {
      await db.put('workers/last', me, { fence: leadership.fence }); // the work
      await sleep(1_000);
    }
  } catch (error) {
    if (!(error instanceof KvraftError)) throw error;
    console.error(error.message);
  } finally {
    await leadership.resign().catch(() => {}); // If this fails, the leadership expires after its ttl.
  }
  console.log('no longer the leader');
}
