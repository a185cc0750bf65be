/** Kills all servers at each step of the migration of stored data, and then checks that data as usual. */
import { OLDEST_RELEASE } from '#dist/common/releases.js';
import { Command } from '../support/command.ts';
import { until } from '../support/processes.ts';
import { recordedReleases, testStoredData } from './stored/releases.ts';
import { ServedFolders } from './stored/served.ts';

/** In order: the log is replayed, the record is about to be appended, the checkpoint begins, and today's code has taken over. */
const STEPS = [/listening/, /is the leader/, /cluster version is now 6/, /migrated the data/];
/** The previous kill can come too late for a step to be repeated. */
const PAST_ALL = /reachable /;

ServedFolders.beforeStart = async (configFile, ids) => {
  for (const step of STEPS) {
    const servers = ids.map((id) => new Command('server', String(id), '--config', configFile));
    let hasReached = false;
    for (const { process: child } of servers)
      for (const stream of [child.stdout, child.stderr])
        stream?.on('data', (text: Buffer) => {
          if (!step.test(String(text)) && !PAST_ALL.test(String(text))) return;
          for (const server of servers) server.process.kill('SIGKILL');
          hasReached = true;
        });
    await until(`a server logs ${step}`, async () => hasReached);
    await Promise.all(servers.map((server) => server.ended()));
  }
};

// These archives do not depend on the wall clock, which the test cannot set in other processes.
for (const release of recordedReleases.filter((each) => Number(each) < OLDEST_RELEASE))
  testStoredData(release, (name) => ['cluster-of-three', 'features-raft', 'flush-half-done'].includes(name));
