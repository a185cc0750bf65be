import { damageNextWrite, isQuarantined, removeVerdict } from '../damaged-state.ts';
import type { PrimaryBackupScenario } from './scenario.ts';
import type { PrimaryBackupStage } from './stage.ts';

/** Fills the primary's disk, then a backup's. */
function oneDiskIsFull(stage: PrimaryBackupStage): void {
  const load = stage.clients.append({ clients: 3, padding: 500 });
  for (const role of ['primary', 'backup'] as const) {
    const { [role]: full } = stage.pair();
    full.disk.capacityBytes = full.disk.usedBytes;
    load.progress(100);
    const { primary, backup } = stage.views.view;
    stage.expect(![primary?.server, backup?.server].includes(full.id), `the ${role} is replaced`);
    full.disk.capacityBytes = Infinity;
    stage.until('the server accepts writes again', () => full.open?.replica.status().refusal === '');
  }
}

function allDisksAreFull(stage: PrimaryBackupStage): void {
  const { clients } = stage;
  const { primary, backup } = stage.pair();
  const number = stage.viewNumber;
  const get = { kind: 'get', key: 'k' } as const;
  const write = { kind: 'append', key: 'k', value: 'a;' } as const;
  const setDiskError = (error: Error | null): void => {
    for (const { open } of stage.servers) if (open !== null) open.space.logError = error;
  };
  clients.mustCall('c', primary, write);
  setDiskError(new Error('the disk is full'));
  stage.run(1_000);
  stage.expect(!clients.call('c', primary, write).ok, 'writes are rejected');
  stage.expect(clients.mustCall('c', backup, get).value === 'a;', 'reads still succeed');
  stage.expect(stage.viewNumber === number, 'the view does not change, since that would not help');
  primary.crash();
  stage.expect(clients.mustCall('c', stage.leader([backup]), get).value === 'a;', 'the backup takes over');
  setDiskError(null);
  clients.mustCall('c', backup, write);
}

function oneStateIsDamaged(stage: PrimaryBackupStage): void {
  const load = stage.clients.append({ clients: 3 });
  for (const role of ['primary', 'backup'] as const) {
    const { [role]: damaged } = stage.pair();
    damageNextWrite(damaged);
    stage.until('the server finds the damage', () => isQuarantined(damaged));
    stage.until(`the ${role} is replaced`, () => {
      const { primary, backup } = stage.views.view;
      return ![primary?.server, backup?.server].includes(damaged.id);
    });
    load.progress(20);
    damaged.losePower();
    damaged.start();
    stage.expect(isQuarantined(damaged), 'the quarantine survives a restart');
    removeVerdict(damaged);
    damaged.losePower();
    damaged.start();
  }
}

/** Scenarios with full or damaged disks. */
export const diskScenarios: readonly PrimaryBackupScenario[] = [
  {
    name: 'OneDiskIsFull',
    about: 'a primary or backup with a full disk is replaced, and writes continue',
    play: oneDiskIsFull,
  },
  {
    name: 'QuarantinedServerIsReplaced',
    about: 'a primary or backup with a damaged state is replaced, and no write is lost',
    play: oneStateIsDamaged,
  },
  {
    name: 'AllDisksAreFull',
    about: 'when all disks are full, the view stays, reads continue, and the backup can still take over',
    options: { servers: 2 },
    play: allDisksAreFull,
  },
];
