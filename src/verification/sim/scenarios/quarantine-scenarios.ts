import { damageNextWrite, isQuarantined, quarantine, removeVerdict } from '../damaged-state.ts';
import type { SimServer } from '../sim-server.ts';
import type { Scenario } from './scenario.ts';
import { SMALL_LOG, type Stage } from './stage.ts';

function duringRebuild(stage: Stage): void {
  const damaged = stage.leader();
  const write = { kind: 'append', key: 'k', value: 'x'.repeat(100) } as const;
  while (stage.servers.some(({ open }) => open?.replica.node.firstIndex === 1))
    stage.clients.mustCall('c', damaged, write);
  const [rebuilt, sound] = stage.others(damaged) as [SimServer, SimServer];
  rebuilt.crash();
  stage.rebuild(rebuilt);
  quarantine(damaged);
  stage.clients.mustCall('c', stage.leader([sound]), write);
  stage.until('the rebuilt server votes', () =>
    sound.confs.every(
      ({ voters, votersOutgoing }) => voters.includes(rebuilt.member) && votersOutgoing.length === 0,
    ),
  );
  damaged.crash();
  stage.rebuild(damaged);
  stage.until('the damaged server is repaired', () => damaged.isIntact && stage.cluster.isWhole());
  sound.crash();
  stage.clients.mustCall('c', stage.leader([damaged, rebuilt]), { kind: 'get', key: 'k' });
}

function withOnlyCopy(stage: Stage): void {
  const { clients } = stage;
  const leader = stage.leader();
  const [damaged, behind] = stage.others(leader) as [SimServer, SimServer];
  clients.mustCall('c', behind, { kind: 'append', key: 'k', value: 'a;' });
  quarantine(damaged);
  behind.crash();
  clients.mustCall('c', leader, { kind: 'append', key: 'k', value: 'b;' });
  leader.crash();
  damaged.losePower();
  damaged.start();
  behind.start();
  const get = { kind: 'get', key: 'k' } as const;
  stage.expect(clients.mustCall('c', stage.leader([behind]), get).value === 'a;b;', 'the write survives');
  stage.expect(!clients.call('c', damaged, get).ok, 'the damaged server answers no read');
  removeVerdict(damaged);
  damaged.crash();
}

function amidFailures(stage: Stage): void {
  const { prng, servers } = stage;
  const work = stage.clients.append({ clients: 3, thinkMs: 50, padding: 60 });
  const anyServer = (): SimServer => servers[prng.below(servers.length)] as SimServer;
  for (let round = 0; round < 6; round++) {
    work.progress(10);
    const damaged = round % 2 === 0 ? stage.leader() : anyServer();
    damageNextWrite(damaged);
    stage.until('the server finds the damage', () => isQuarantined(damaged));
    for (let fault = 0; fault < 3; fault++) {
      const server = anyServer();
      if (prng.chance(0.3)) quarantine(server);
      else if (prng.chance(0.5)) server.losePower();
      else stage.partition([server], stage.others(server));
      stage.run(prng.below(1_500));
      stage.heal();
      stage.startAll();
    }
    // The state hashes after the restart show whether a half-applied entry has reached the disk.
    for (const server of servers.filter(isQuarantined)) {
      removeVerdict(server);
      server.losePower();
    }
    stage.startAll();
  }
}

/** Scenarios with servers that have a damaged state, but still vote and store entries. */
export const quarantineScenarios: readonly Scenario[] = [
  {
    name: 'QuarantineDuringRebuild',
    about: 'a damaged leader lets the only sound server lead and rebuild the third one',
    options: { servers: 3, replica: { ...SMALL_LOG, logBytesMax: 10_000 }, checkpointBytes: 500 },
    play: duringRebuild,
  },
  {
    name: 'QuarantineWithOnlyCopy',
    about: 'a damaged server passes on an acknowledged entry that no other running server has',
    options: { servers: 3 },
    play: withOnlyCopy,
  },
  {
    name: 'QuarantineAmidFailures',
    about: 'damage in the middle of an entry loses no vote and no write, despite power losses and partitions',
    options: { servers: 3, checkpointBytes: 500, requestTimeoutMs: 500 },
    play: amidFailures,
  },
];
