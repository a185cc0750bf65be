import type { PrimaryBackupScenario } from './scenario.ts';
import type { PrimaryBackupStage } from './stage.ts';

/** Of the primary, then of a backup. */
function oneDiskIsFull(stage: PrimaryBackupStage): void {
  const load = stage.clients.append({ clients: 3, padding: 500 });
  for (const place of ['primary', 'backup'] as const) {
    const { [place]: full } = stage.pair();
    full.disk.capacityBytes = full.disk.usedBytes;
    load.progress(100);
    const { primary, backup } = stage.views.view;
    stage.expect(![primary?.server, backup?.server].includes(full.id), `the ${place} is replaced`);
    full.disk.capacityBytes = Infinity;
    stage.until('it takes changes again', () => full.open?.replica.status().refusal === '');
  }
}

function allDisksAreFull(stage: PrimaryBackupStage): void {
  const { clients } = stage;
  const { primary, backup } = stage.pair();
  const number = stage.viewNumber;
  const get = { kind: 'get', key: 'k' } as const;
  const write = { kind: 'append', key: 'k', value: 'a;' } as const;
  const tell = (error: Error | null): void => {
    for (const { open } of stage.servers) if (open !== null) open.space.logError = error;
  };
  clients.mustCall('c', primary, write);
  tell(new Error('the disk is full'));
  stage.run(1_000);
  stage.expect(!clients.call('c', primary, write).ok, 'no write is taken');
  stage.expect(clients.mustCall('c', backup, get).value === 'a;', 'reads go on');
  stage.expect(stage.viewNumber === number, 'no view follows: nothing would be gained');
  primary.crash();
  stage.expect(clients.mustCall('c', stage.leader([backup]), get).value === 'a;', 'the backup takes over');
  tell(null);
  clients.mustCall('c', backup, write);
}

/** Disks without room. */
export const diskScenarios: readonly PrimaryBackupScenario[] = [
  {
    name: 'OneDiskIsFull',
    about: 'a primary or backup without room is replaced, and writes go on',
    play: oneDiskIsFull,
  },
  {
    name: 'AllDisksAreFull',
    about: 'where no server has room the pair stays, reads go on, and the backup can still take over',
    options: { servers: 2 },
    play: allDisksAreFull,
  },
];
