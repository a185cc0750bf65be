// Runs a job once per minute, on any number of machines with synchronized clocks. If the machine fails
// during the job, another one runs it after 10 seconds (`ttl`). No report is written twice, but side effects
// outside the store, such as sending an email, can happen twice.
import { hostname } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'kvraft/client';

const db = await connect({ servers: 'localhost:8000' });

for (;;) {
  const minute = Math.floor(Date.now() / 60_000);
  await db.lock('jobs/report/lock', { ttl: 10_000 }, async ({ fence }) => {
    const last = await db.get('jobs/report/last');
    if (last !== null && Number(last.string()) >= minute) return;
    const report = `minute ${minute}, made by ${hostname()}\n`; // the job
    await db.batch(
      [
        { op: 'append', key: 'reports', value: report },
        { op: 'put', key: 'jobs/report/last', value: String(minute) },
      ],
      { fence },
    );
  });
  await sleep(60_000 - (Date.now() % 60_000));
}
