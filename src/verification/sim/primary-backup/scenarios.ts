import { RELEASE } from '../../../common/releases.ts';
import { lonePrimaryClockScenarios } from '../scenarios/clock-scenarios.ts';
import { playOn, type ScenarioResult } from '../scenarios/scenario.ts';
import { SMALL_LOG, UNRELIABLE_NETWORK } from '../scenarios/stage.ts';
import type { ViewServerMachine } from './machines.ts';
import { deathScenarios } from './scenarios-deaths.ts';
import { diskScenarios } from './scenarios-disks.ts';
import type { PrimaryBackupScenario } from './scenario.ts';
import { putHashChain } from './put-hash-chain.ts';
import { PrimaryBackupStage } from './stage.ts';

const get = { kind: 'get', key: 'k' } as const;
const append = (value: string): { kind: 'append'; key: string; value: string } => ({
  kind: 'append',
  key: 'k',
  value,
});

function cutFromViewServers(stage: PrimaryBackupStage): void {
  const { clients } = stage;
  const { primary, backup } = stage.pair();
  clients.mustCall('c', primary, append('old;'));
  stage.cut(primary, ...stage.viewServers);
  // The primary still reaches its backup, so the pair keeps working until the backup learns of its promotion.
  clients.mustCall('c', primary, append('both;'));
  stage.until('the backup is promoted', () => stage.views.view.primary?.server === backup.id);
  stage.until('the backup learns of its promotion', () => backup.leads);
  const refused: string[] = [];
  clients.send('d', primary, get, (answer) =>
    refused.push(answer.ok ? (answer.result.value ?? '') : answer.code),
  );
  clients.mustCall('c', backup, append('new;'));
  stage.until('the old primary replies', () => refused.length > 0);
  stage.expect(refused[0] !== 'old;both;', 'the old primary does not serve a stale read');
  stage.heal();
  stage.expect(clients.mustCall('c', primary, get).value === 'old;both;new;', 'all three writes are present');
}

function firstPrimaryAlone(stage: PrimaryBackupStage): void {
  for (const server of stage.servers.slice(1)) server.crash();
  const primary = stage.leader();
  stage.clients.mustCall('c', primary, append('a;'));
  stage.expect(primary.open?.machine.release === RELEASE, 'the first write finds the current release');
}

function cutFromBackup(stage: PrimaryBackupStage): void {
  const { clients } = stage;
  const { primary, backup, spare } = stage.pair();
  stage.cut(primary, backup);
  clients.mustCall('c', primary, append('a;'));
  stage.expect(stage.views.view.primary?.server === primary.id, 'the primary is unchanged');
  stage.until('the spare is the backup', () => stage.views.view.backup?.server === spare.id);
  stage.until('the new backup is in sync', () => stage.views.inSync);
  clients.mustCall('c', primary, append('b;'));
}

/** The primary is cut off from all but its clients, and does not learn that it was replaced. */
function deposedStillAsked(stage: PrimaryBackupStage): void {
  const { clients } = stage;
  const { primary: old, backup } = stage.pair();
  clients.mustCall('c', old, append('a;'));
  stage.partition([old], [...stage.others(old), ...stage.viewServers]);
  stage.until('the backup becomes the primary', () => backup.leads);
  clients.mustCall('c', backup, append('b;'));
  const answers: boolean[] = [];
  for (let i = 0; i < 5; i++) {
    clients.send(`r${i}`, old, get, ({ ok }) => answers.push(ok));
    clients.send(`w${i}`, old, append(`w${i};`), ({ ok }) => answers.push(ok));
  }
  stage.until('all requests complete', () => answers.length === 10);
  stage.expect(!answers.includes(true), 'no request to a deposed primary succeeds');
}

function transferIncomplete(stage: PrimaryBackupStage): void {
  const { clients } = stage;
  const { primary, backup, spare } = stage.pair();
  // The spare also replicates, so crash it to keep it from getting the data.
  spare.crash();
  backup.crash();
  stage.until('the primary is alone', () => stage.views.view.backup === null);
  clients.mustCall('c', primary, append('alone;'));
  const release = stage.hold(({ type }, from) => type === 'Prepare' && from === primary.id);
  spare.start();
  stage.until('the spare is the backup', () => stage.views.view.backup?.server === spare.id);
  stage.until('the view is acknowledged', () => stage.leader() === primary);
  clients.mustCall('c', primary, append('still alone;'));
  primary.crash();
  stage.run(1_000);
  stage.expect(stage.views.view.primary?.server === primary.id, 'the primary is not replaced');
  stage.expect(
    /only server \d+ has the acknowledged writes/.test(stage.waiting),
    'the view service reports what it is waiting for',
  );
  release('deliver');
  primary.start();
  const value = clients.mustCall('c', stage.leader(), get).value;
  stage.expect(value === 'alone;still alone;', 'no write is lost');
}

function serviceDown(stage: PrimaryBackupStage): void {
  const { clients } = stage;
  const { primary, backup, spare } = stage.pair();
  // The spare can learn the primary's identity only from the view service.
  stage.until('the spare knows the view', () => spare.open?.replica.node.term === stage.viewNumber);
  for (const viewServer of stage.viewServers) viewServer.crash();
  stage.run(2_000);
  clients.mustCall('c', primary, append('a;'));
  stage.expect(clients.mustCall('c', spare, get).value === 'a;', 'all servers still serve clients');
  primary.crash();
  const answer = clients.call('c', backup, append('b;'));
  stage.expect(!answer.ok, 'writes fail without the primary');
  stage.expect(!clients.call('c', backup, get).ok, 'reads fail without the primary');
  for (const viewServer of stage.viewServers) viewServer.start();
  const value = clients.mustCall('c', stage.leader([backup]), get).value ?? '';
  stage.expect(value.startsWith('a;'), 'the acknowledged write is present');
}

function serviceDownBackupDies(stage: PrimaryBackupStage): void {
  const { clients } = stage;
  const { primary, backup, spare } = stage.pair();
  clients.mustCall('c', primary, append('a;'));
  for (const viewServer of stage.viewServers) viewServer.crash();
  backup.crash();
  for (const server of [primary, spare]) {
    stage.expect(!clients.call('c', server, get).ok, 'reads fail without the backup');
    stage.expect(!clients.call('c', server, append('b;')).ok, 'writes fail without the backup');
  }
  for (const viewServer of stage.viewServers) viewServer.start();
  stage.until('the spare becomes the backup', () => stage.views.view.backup?.server === spare.id);
  const value = clients.mustCall('c', primary, get).value ?? '';
  stage.expect(value.startsWith('a;'), 'the acknowledged write is present');
}

/** The old primary's operations reach its backup late, and twice, after the backup has been promoted. */
function delayedForwards(stage: PrimaryBackupStage): void {
  const { clients } = stage;
  const { primary: old, backup } = stage.pair();
  clients.mustCall('c', old, append('a;'));
  const late: (() => void)[] = [];
  const send = stage.network.send.bind(stage.network);
  const release = stage.hold(({ type }, from) => type === 'Prepare' && from === old.id);
  const held = stage.network.send.bind(stage.network);
  stage.network.send = (from, to, message) => {
    if (message.type === 'Prepare' && from.machine === old.id) late.push(() => send(from, to, message));
    return held(from, to, message);
  };
  clients.send('c', old, append('late;'), () => undefined);
  stage.run(20);
  stage.cut(old, ...stage.viewServers);
  stage.until('the backup becomes the primary', () => backup.leads);
  clients.mustCall('d', backup, append('b;'));
  release('deliver');
  for (const again of late) again();
  stage.run(200);
  stage.expect(
    clients.mustCall('d', backup, get).value?.startsWith('a;b;') === true,
    'the late operation was rejected',
  );
}

/**
 * A server forwards a write, the backup accepts it, and the primary dies before replying. The server then
 * retries on the next primary.
 */
function retryReachesNext(stage: PrimaryBackupStage): void {
  const { clients } = stage;
  const { primary, backup, spare } = stage.pair();
  clients.mustCall('c', spare, append('a;'));
  const before = backup.open?.replica.node.lastIndex ?? 0;
  const release = stage.hold(
    ({ type }, from, to) => type === 'PrepareOk' && from === backup.id && to === primary.id,
  );
  const spareIsDeaf = stage.hold(
    ({ type }, from, to) => type === 'Prepare' && from === primary.id && to === spare.id,
  );
  let isAnswered = false;
  clients.send('c', spare, append('b;'), ({ ok }) => (isAnswered = ok));
  stage.until('the backup has the write', () => (backup.open?.wal.durableIndex ?? 0) > before);
  primary.crash();
  spareIsDeaf('drop');
  release('drop');
  stage.until('the client gets its reply', () => isAnswered);
  stage.expect(clients.mustCall('c', spare, get).value === 'a;b;', 'the write was executed once');
}

function transferRestarts(stage: PrimaryBackupStage): void {
  const { clients } = stage;
  const { primary, backup, spare } = stage.pair();
  spare.crash();
  backup.crash();
  stage.until('the primary is alone', () => stage.views.view.backup === null);
  const load = clients.append({ clients: 4, servers: [primary], padding: 500 });
  load.progress(40);
  const chunks = (machine: { id: number }): (() => boolean) => {
    let seen = 0;
    const { onDelivery } = stage.network;
    stage.network.onDelivery = (from, to, message, checksum) => {
      if (message.type === 'SnapshotChunk' && to === machine.id) seen++;
      onDelivery(from, to, message, checksum);
    };
    return () => seen > 0;
  };
  const arrives = chunks(backup);
  backup.start();
  stage.until('the transfer has begun', arrives);
  backup.crash();
  load.progress(10);
  const arrivesAgain = chunks(backup);
  backup.start();
  stage.until('a second transfer has begun', arrivesAgain);
  primary.crash();
  primary.start();
  stage.until('primary and backup are in sync', () => stage.views.inSync);
  load.progress(20);
  stage.expect(stage.pair().primary === primary, 'the server with the data is the primary');
}

function viewServerDies(stage: PrimaryBackupStage): void {
  const { clients, viewServers } = stage;
  stage.pair();
  const number = stage.viewNumber;
  const load = clients.append({ clients: 3 });
  load.progress(20);
  for (let round = 0; round < 2; round++) {
    const leading = viewServers.find(({ leads }) => leads);
    leading?.crash();
    load.progress(30);
    stage.until('another monitor is elected', () => viewServers.some(({ leads }) => leads));
    load.progress(30);
    leading?.start();
    stage.run(500);
  }
  stage.expect(stage.viewNumber === number, 'the view is unchanged');
}

/** The only monitor restarts with an empty disk, and so forms a different view service. */
function viewServerLosesData(stage: PrimaryBackupStage): void {
  const { clients, network, servers } = stage;
  const { primary, backup, spare } = stage.pair();
  // Wait until the spare knows the view, because no server can send it the view later.
  stage.until('the spare knows the view', () => spare.open?.replica.status().term === stage.viewNumber);
  const viewServer = stage.viewServers[0] as ViewServerMachine;
  // The monitor connects before it has bootstrapped its own cluster. The connections stay open, so its later
  // messages arrive.
  const { onDelivery } = network;
  network.onDelivery = (from, to, message, checksum) => {
    onDelivery(from, to, message, checksum);
    const server = servers.find(({ id }) => id === to);
    if (message.type === 'ViewNotice') server?.open?.replica.peers.onMessage(from, message);
  };
  viewServer.crash();
  viewServer.disk.wipe();
  Object.assign(viewServer.disk.faults, { syncMsMin: 20, syncMsMax: 20 });
  viewServer.start();
  stage.until('the monitor reports its missing data', () =>
    /knows view .* the view service knows none/.test(stage.waiting),
  );
  stage.run(100);
  clients.mustCall('c', primary, append('a;'));
  stage.expect(clients.mustCall('c', backup, get).value === 'a;', 'clients are unaffected');
}

/** All primary-backup scenarios. */
export const primaryBackupScenarios: readonly PrimaryBackupScenario[] = [
  ...deathScenarios,
  ...diskScenarios,
  ...lonePrimaryClockScenarios,
  {
    name: 'PrimaryCutOffFromMonitors',
    about:
      'a primary that reaches its backup but not the view service is replaced, and serves no stale reads',
    play: cutFromViewServers,
  },
  {
    name: 'PrimaryCutOffFromBackup',
    about: 'a backup that its primary cannot reach is replaced, even though the view service can reach it',
    play: cutFromBackup,
  },
  {
    name: 'DeposedPrimaryIsAsked',
    about: 'a primary that does not know that it was replaced completes no request',
    play: deposedStillAsked,
  },
  {
    name: 'TransferIncomplete',
    about: 'a backup that does not have the whole state yet is not promoted',
    play: transferIncomplete,
  },
  {
    name: 'ViewServiceDown',
    about: 'without monitors, clients are served until the primary dies, and requests then fail safely',
    play: serviceDown,
  },
  {
    name: 'ViewServiceDownBackupDies',
    about:
      'without monitors, a primary whose backup died completes no request until a new backup is appointed',
    play: serviceDownBackupDies,
  },
  {
    name: 'DelayedForwards',
    about: 'late and duplicated operations from a former primary are rejected',
    play: delayedForwards,
  },
  {
    name: 'RetryReachesNextPrimary',
    about: 'an operation that is retried on the next primary is executed once',
    play: retryReachesNext,
  },
  {
    name: 'TransferRestarts',
    about: 'a state transfer restarts when either end dies, while writes continue',
    options: { replica: { ...SMALL_LOG }, segmentBytes: 65_536 },
    play: transferRestarts,
  },
  {
    name: 'LeadingMonitorDies',
    about: 'losing the leading monitor changes no view and blocks no client',
    options: { viewServers: 3 },
    play: viewServerDies,
  },
  {
    name: 'MonitorLosesItsData',
    about: 'servers keep working when the only monitor loses its data and bootstraps a new cluster',
    play: viewServerLosesData,
  },
  {
    name: 'FirstPrimaryAlone',
    about: 'a new cluster starts at the current release, even before its other servers have connected',
    options: { mixesReleases: false },
    play: firstPrimaryAlone,
  },
  {
    name: 'PutHashChain',
    about: 'a chain of put-hash calls shows that each took effect once while primaries and backups died',
    options: { requestTimeoutMs: 20_000, clientTimeoutMs: 30_000 },
    play: putHashChain,
  },
  {
    name: 'PutHashChainUnreliable',
    about: 'each put-hash call takes effect once while messages are also lost, duplicated and reordered',
    options: { requestTimeoutMs: 20_000, clientTimeoutMs: 30_000, network: UNRELIABLE_NETWORK },
    play: putHashChain,
  },
];

export function runPrimaryBackupScenario(
  { options = {}, play }: PrimaryBackupScenario,
  seed: number,
  onLine: ((line: string) => void) | null = null,
): ScenarioResult {
  return playOn(new PrimaryBackupStage(seed, options, onLine), play);
}
