import { SMALL_LOG } from '../scenarios/stage.ts';
import type { PrimaryBackupMachine } from './machines.ts';
import type { PrimaryBackupScenario } from './scenario.ts';
import type { PrimaryBackupStage } from './stage.ts';

function untilBackup(stage: PrimaryBackupStage, { id }: PrimaryBackupMachine): void {
  stage.until(
    'the spare becomes the backup',
    () => stage.views.view.backup?.server === id && stage.views.inSync,
  );
}

function primaryDies(stage: PrimaryBackupStage): void {
  const { primary, backup, spare } = stage.pair();
  const load = stage.clients.append({ clients: 3 });
  load.progress(20);
  primary.crash();
  stage.until('the backup becomes the primary', () => stage.leader() === backup);
  load.progress(20);
  untilBackup(stage, spare);
}

function backupDies(stage: PrimaryBackupStage): void {
  const { primary, backup, spare } = stage.pair();
  const load = stage.clients.append({ clients: 3 });
  load.progress(20);
  backup.crash();
  load.progress(20);
  stage.expect(stage.leader() === primary, 'the primary is unchanged');
  untilBackup(stage, spare);
}

function bothInTurn(stage: PrimaryBackupStage): void {
  const load = stage.clients.append({ clients: 3 });
  for (let round = 0; round < 6; round++) {
    const { primary, backup } = stage.pair();
    load.progress(10);
    const victim = round % 2 === 0 ? primary : backup;
    if (round % 3 === 0) victim.losePower();
    else victim.crash();
    load.progress(10);
    victim.start();
  }
}

function restartsAtOnce(stage: PrimaryBackupStage): void {
  const load = stage.clients.append({ clients: 3 });
  load.progress(20);
  const { primary, backup } = stage.pair();
  const number = stage.viewNumber;
  primary.crash();
  primary.start();
  stage.until('the backup becomes the primary', () => stage.leader() === backup);
  stage.expect(stage.viewNumber === number + 1, 'the restarted primary is replaced in the next view');
  load.progress(20);
}

function bothRestart(stage: PrimaryBackupStage): void {
  const load = stage.clients.append({ clients: 4 });
  for (let round = 0; round < 4; round++) {
    const { primary, backup, spare } = stage.pair();
    load.progress(20);
    for (const machine of round % 2 === 0 ? [primary, backup] : [primary, backup, spare]) machine.losePower();
    stage.run(500);
    stage.expect(stage.viewNumber > 0 && stage.cluster.leader() === null, 'the spare does not take over');
    const first = stage.prng.chance(0.5) ? primary : backup;
    first.start();
    stage.run(stage.prng.float() * 300);
    for (const machine of stage.servers) machine.start();
  }
}

/**
 * The primary and the backup both die before either failure is detected, and only one restarts. Each has all
 * acknowledged writes.
 */
function oneOfBothReturns(stage: PrimaryBackupStage): void {
  const load = stage.clients.append({ clients: 3 });
  for (let round = 0; round < 6; round++) {
    const { primary, backup } = stage.pair();
    load.progress(10);
    for (const machine of [primary, backup]) {
      if (round % 2 === 0) machine.losePower();
      else machine.crash();
    }
    const [returns, other] = stage.prng.chance(0.5) ? [primary, backup] : [backup, primary];
    stage.run(stage.prng.float() * 200);
    returns.start();
    stage.leader([returns]);
    load.progress(10);
    other.start();
  }
}

/** The promoted backup dies before acknowledging its view. It may have acknowledged writes that no other server has. */
function diesUnacknowledged(stage: PrimaryBackupStage): void {
  const { clients } = stage;
  const { primary, backup } = stage.pair();
  clients.mustCall('c', primary, { kind: 'append', key: 'k', value: 'a;' });
  const number = stage.viewNumber;
  const release = stage.hold(
    (message, from) => message.type === 'Ping' && from === backup.id && message.acknowledged > number,
  );
  primary.crash();
  stage.until('the backup becomes the primary', () => backup.leads && stage.viewNumber === number + 1);
  clients.mustCall('c', backup, { kind: 'append', key: 'k', value: 'b;' });
  backup.crash();
  release('drop');
  primary.start();
  stage.run(1_000);
  stage.expect(stage.viewNumber === number + 1, 'the view does not change');
  stage.expect(/died before it acknowledged/.test(stage.waiting), 'the view service reports the reason');
  backup.start();
  const value = clients.mustCall('c', stage.leader([backup]), { kind: 'get', key: 'k' }).value;
  stage.expect(value === 'a;b;', 'the restarted primary has all acknowledged writes');
}

/**
 * The first operation of a view repeats the previous, possibly old timestamp. Log time must not resume from that value.
 */
function diesAfterRest(stage: PrimaryBackupStage): void {
  const { primary, backup, spare } = stage.pair();
  const timeAt = ({ open }: PrimaryBackupMachine): number => open?.replica.status().logTimeMs ?? 0;
  stage.clients.mustCall('c', primary, { kind: 'append', key: 'k', value: 'a;' });
  stage.run(5_000);
  const restedMs = timeAt(primary);
  backup.crash();
  untilBackup(stage, spare);
  primary.crash();
  stage.expect(timeAt(stage.leader([spare])) >= restedMs, 'log time includes the idle period');
}

/** Scenarios in which servers die, one at a time or together. */
export const deathScenarios: readonly PrimaryBackupScenario[] = [
  { name: 'PrimaryDies', about: 'the backup takes over with all acknowledged writes', play: primaryDies },
  { name: 'BackupDies', about: 'the primary continues, and a spare replaces the backup', play: backupDies },
  { name: 'BothDieInTurn', about: 'primary and backup die in turn, six times', play: bothInTurn },
  {
    name: 'PrimaryRestartsAtOnce',
    about: 'a primary that restarts before it is declared dead is replaced',
    play: restartsAtOnce,
  },
  {
    name: 'BothRestart',
    about: 'primary and backup lose power together and restart without losing acknowledged writes',
    play: bothRestart,
  },
  {
    name: 'OneOfBothReturns',
    about: 'primary and backup die together, and either one can resume alone with all acknowledged writes',
    play: oneOfBothReturns,
  },
  {
    name: 'PrimaryDiesUnacknowledged',
    about: 'if the primary dies before acknowledging its view, the view does not change until it returns',
    play: diesUnacknowledged,
  },
  {
    name: 'PrimaryDiesAfterRest',
    about: 'log time includes an idle period, even if the primary dies right after a view change',
    // With a shorter timeout, the other servers would learn the log time before the primary dies.
    options: { replica: { ...SMALL_LOG, electionTimeoutMs: 20_000 } },
    play: diesAfterRest,
  },
];
