/** Each rule finds its problem, and the manual describes it. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { PROBLEMS_PAGE, problemsPage } from '#test/support/problems-reference.js';
import type { Problem } from '../../api/http/problems.ts';
import { type Observation } from '../status/status.ts';
import { OLD_COPIES_TAKE_SPACE } from '../status/subsystems/space.ts';
import { LOADING } from '../status/subsystems/access.ts';
import { findProblems, RULES, type ProblemCode } from './problems.ts';
import {
  DAY,
  HOUR,
  MINUTE,
  NOW,
  assigned,
  certificate,
  cluster,
  codesOf,
  configured,
  early,
  empty,
  failing,
  full,
  health,
  hung,
  importing,
  integrity,
  leaderless,
  legacy,
  low,
  migrating,
  mode,
  open,
  place,
  primaryBackup,
  refused,
  restoring,
  schedule,
  seesFollower,
  stopped,
  textOf,
  unfinished,
  verified,
} from '#test/support/server/problems/observations.js';

/** A cluster, the problem that it has, and the codes of the other problems that it must also have. */
type Case = readonly [Observation, RegExp, ...ProblemCode[]];

const unelected = { ...migrating, ...leaderless };
const redisPassword = { isRefused: true, reason: 'redis-password', user: 'web' };

const CASES: Record<ProblemCode, readonly Case[]> = {
  'connection-refused': [
    [cluster('refused'), /^critical \[0\] server 0 refused the connection: wrong secret/],
    [cluster({}, {}, 'refused'), /^warning \[2\] server 2 refused/],
  ],
  'no-quorum': [
    [
      cluster(leaderless, 'silent', 'silent'),
      /no leader is reachable.* => check the network to servers 1, 2/,
      'server-down',
      'server-down',
    ],
    [
      cluster(leaderless, 'down', 'down'),
      /^critical \[\] no leader: 1 of 3 voters is up, but a quorum needs 2.*kvraft recover/,
      'server-down',
      'server-down',
    ],
    [cluster('down'), /no server is responding/, 'server-down'],
    [cluster(leaderless, empty, 'down'), /1 of 3 voters is up/, 'server-without-data', 'server-down'],
  ],
  'no-leader': [
    [cluster(leaderless, leaderless, leaderless), /^critical \[\] no leader: .*peer ports/],
    // The followers still name the leader that has failed.
    [cluster('down', {}, {}), /^critical/, 'server-down'],
    [cluster('silent', { connectedServers: [2] }, { connectedServers: [1] }), /^critical/, 'server-down'],
    [cluster({ ...full, ...leaderless }), /=> fix the disks that reject/, 'disk-unwritable'],
    [
      primaryBackup(['down', { ...leaderless, waiting: 'only server 0' }], { waiting: 'only server 0' }),
      /the view service is waiting: only server 0 .*`kvraft recover --help`/,
      'server-down',
    ],
  ],
  'different-clusters': [
    [cluster({}, {}, { clusterId: 'd', ...leaderless }), /^critical .* cluster c: 0, 1; cluster d: 2/],
  ],
  'server-without-data': [
    [cluster({}, {}, empty), /^critical \[2\] server 2 has no data .*`kvraft server 2 --rebuild`$/],
    [
      cluster({}, { waiting: 'to be rebuilt from the others: …' }),
      /\[1\] server 1 is waiting: to be rebuilt/,
    ],
    [
      cluster(
        {},
        {
          waiting: 'to be rebuilt',
          ...integrity({ damage: 'x', verdict: 'stale', repairObstacle: 'no quorum' }),
        },
      ),
      /server 1 does not vote or serve.* => it cannot rebuild itself yet: no quorum/,
    ],
    [
      cluster({}, { waiting: 'to be rebuilt', ...integrity({ damage: 'x', verdict: 'diverged' }) }),
      /server 1 does not vote or serve.* => to keep its writes/,
    ],
    [cluster({}, { clusterId: 'old', waiting: 'to be rebuilt with --rebuild' }), /^critical \[1\]/],
  ],
  'fatal-request': [
    [
      { ...cluster(stopped, stopped), optionsText: " --config 'my config.json' --ca ca.pem" },
      /^critical \[0,1\] servers 0, 1 cannot apply log entry 50000: request 50000:2:3 \(evalsha, key "k", user "ada"\) throws x => .*`kvraft recover --skip-entry --config 'my config.json'`/,
    ],
    [cluster({}, stopped), /^critical \[1\] .* => server 0 applied it, so nothing is lost: wait/],
  ],
  'data-damaged': [
    [
      cluster(integrity({ damage: 'x', repairObstacle: 'its configuration has no other server' })),
      /restore a backup/,
    ],
    [cluster({}, integrity({ damage: 'page 7' })), /^critical \[1\] server 1 is damaged: page 7 => wait/],
    [
      cluster(integrity({ damage: 'page 7', isQuarantined: true, repairObstacle: 'no quorum' })),
      /and refuses requests: page 7; it cannot repair itself yet: no quorum => .*take a backup/,
    ],
  ],
  'states-differ': [[cluster(integrity({ disputedIndex: 9 })), /^critical \[0\] .* at index 9/]],
  'restore-incomplete': [[cluster(restoring, restoring), /^critical \[\] .*`kvraft restore --discard`/]],
  'restore-awaited': [
    [cluster({ awaitsRestore: true }), /^critical \[\] .*`kvraft role remove awaiting-restore`/],
  ],
  'rotation-unfinished': [
    [cluster({}, { rotations: ['secret'] }), /^notice \[\] .*`kvraft secret rotate`/],
    [cluster({ rotations: ['ca'] }), /`kvraft cert rotate-ca --finish`/],
  ],
  'server-closed': [
    [cluster({ closed: 'no users' }), /^critical \[0\] server 0 refuses all clients: no users/],
    [cluster({}, { closed: 'no users' }), /^warning \[1\]/],
    [cluster({ closed: LOADING }), /loading its data => wait .* if its disk is full/],
  ],
  'server-down': [
    [assigned([0, 1, 2], {}, {}, 'down'), /tolerates no failure => .*start another server with replicaof/],
    [
      assigned([0, 1, 2], {}, {}, {}, 'down'),
      /tolerates 1 failure => .*no vote, and is removed after 10 minutes/,
    ],
    [cluster('down', { connectedServers: [0] }, {}), /still follow it/],
    [cluster({ ...seesFollower('lagging'), connectedServers: [1] }, 'silent', {}), /behind => .*bandwidth/],
    [
      cluster({ ...seesFollower('ok'), connectedServers: [1] }, 'silent', {}),
      /has heard from it .* => check the network/,
    ],
    [
      cluster({}, 'down', {}),
      /^warning \[1\] server 1 is not responding; 2 of 3 voters are up, so the cluster tolerates no failure.*member move 1/,
    ],
    // A member cannot be moved without a quorum.
    [cluster('down'), /and start it$/, 'no-quorum'],
  ],
  'clone-running': [
    [
      cluster(
        { clones: [{ id: 1, address: 'b', pid: 8, original: null }] },
        {},
        { clones: [{ id: 1, address: 'b', pid: 8, original: { address: 'a:9', pid: 7 } }] },
      ),
      /clone of server 1: process 8 at b; the original is process 7 at a:9/,
    ],
    [
      primaryBackup([{}, {}], { clones: [{ id: 64_001, address: 'b', pid: 8, original: null }] }),
      /clone of monitor 1: process 8 at b; the original is not connected/,
    ],
  ],
  'monitor-excluded': [
    [primaryBackup([{}, {}], {}, {}, { verdict: { kind: 'stale', reason: 'old' } }), /rebuilds itself/],
    [
      primaryBackup([{}, {}], {}, {}, { verdict: { kind: 'diverged', reason: 'other' } }),
      /monitor 2 --rebuild/,
    ],
  ],
  'monitor-down': [
    [primaryBackup([{}, {}], {}, {}, 'down'), /^warning \[\] monitor 2 is not responding =>/],
    [primaryBackup([{}, {}], 'down'), /there is no failover/],
  ],
  'single-copy': [
    [primaryBackup([{}, {}], { inSync: false }), /^warning \[\] no backup server is in sync/],
    [primaryBackup([{ voters: [0] }, 'down']), /only the primary/, 'server-down'],
  ],
  'server-waiting': [
    [
      cluster(unelected, 'down', 'down'),
      /=> .* a majority migrates/,
      'no-quorum',
      'server-down',
      'server-down',
    ],
    [cluster(migrating), /^critical \[0\] .* index 5 of 9 => wait, and restart no server/],
    [
      cluster(unelected, unelected, 'silent'),
      /=> wait/,
      ...(['no-leader', 'server-waiting', 'server-down'] as const),
    ],
    [
      assigned([0, 1, 2], unelected, 'down', 'down', unelected, unelected),
      /=> .* a majority migrates/,
      ...(['no-quorum', 'server-waiting', 'server-waiting', 'server-down', 'server-down'] as const),
    ],
    [cluster({}, migrating), /^warning \[1\] .* => wait/],
    [
      cluster(
        {},
        { ...leaderless, lastApplied: 0, waiting: "for the leader to send it the cluster's state" },
      ),
      /^warning \[1\] server 1 is waiting: for the leader .* => wait until/,
    ],
  ],
  'server-isolated': [
    [cluster({}, {}, leaderless), /^warning \[2\] server 2 has no contact with the leader/],
  ],
  'disk-stalled': [
    [cluster(health({ slowdown: 'disk-stalled' })), /^warning .* stalled disk.* 3.0 s; it keeps leading/],
    [cluster(seesFollower('lagging'), { ...hung, lastApplied: 49_999 }, {}), /^warning .* 1 has a hung disk/],
  ],
  'disk-slow': [[cluster(health({ slowdown: 'disk-slow' })), /^warning .* 3000 ms/]],
  'server-throttled': [[cluster(health({ slowdown: 'throttled' })), /paused most of the time .* CPU limit/]],
  'commit-stalled': [[cluster(health({ isCommitStalled: true })), /^critical .* 7.0 s => .*MTU/]],
  'recent-handover': [
    [cluster({}, health({ handover: { reason: 'entries-lost', ageMs: MINUTE } })), /^warning .*MTU/],
    [cluster({}, health({ handover: { reason: 'throttled', ageMs: MINUTE } })), /^notice .* 1 minute ago/],
  ],
  'server-unheard': [[cluster(seesFollower('silent'), {}, {}), /server 1 hears the leader, but/]],
  'server-lagging': [
    [
      cluster(health({ followers: [{ id: 1, lagMs: 0, condition: 'lagging', needsSnapshot: true }] }), {
        lastApplied: 49_990,
      }),
      /server 1 is receiving a snapshot, 10 log entries behind => stop no other server/,
    ],
    [cluster(seesFollower('ok'), { lastApplied: 49_999, ...health({ applyLagMs: 8_000 }) }), /8.0 s behind/],
    [cluster(seesFollower('lagging'), { lastApplied: 49_999 }), /server 1 is 9.0 s behind/],
  ],
  'voter-unlisted': [
    [
      { ...cluster({ voters: [0, 1, 3] }, {}), optionsText: ' --config c.json' },
      /^warning \[3\] server 3 is a voter .*`kvraft member remove 3 --config c.json`/,
    ],
    [cluster({ leaderId: 3, voters: [0, 3] }), /server 3 is the leader but .* => add it back$/],
  ],
  'resource-low': [
    [
      cluster({}, low('connections', 95)),
      /^warning \[1\] server 1 is running out of client connections: 95 of 100/,
    ],
    [cluster(low('leases'), low('leases')), /^warning \[\] the cluster has run out of leases/],
    [cluster(low('threads')), /run out of threads.* => a newer version/],
  ],
  'memory-too-small': [
    [
      cluster({}, { memoryShortage: { bytesMax: 2 ** 27, neededBytes: 2 ** 28 } }),
      /^warning \[1\] .* can use 128 MiB of memory, but needs 256 MiB => raise/,
    ],
  ],
  'request-memory-short': [
    [
      cluster({}, { requestMemoryShortage: { ownBytes: 2 ** 26, allowedBytes: 2 ** 30, isSet: true } }),
      /^warning \[1\] .* allowed to use 1 GiB, but the server has 64 MiB.*settings reset redisRequestMemoryBytesMax/,
    ],
  ],
  'disk-unwritable': [
    [cluster(leaderless, { ...full, ...leaderless }), /^critical \[1\]/, 'no-leader'],
    [cluster({ ...full, spaceRemedy: 'delete' }), /=> add disk space.*delete keys/],
    [cluster({ ...full, ...low('inodes') }), /df -i/, 'resource-low'],
    [cluster({ refusal: 'EMFILE' }), /=> raise the open-file limit/],
    [cluster({ refusal: 'EROFS' }), /mounted writable/],
    [cluster({ refusal: 'the disk is full' }), /^critical \[0\] server 0 rejects writes: the disk is full/],
    [cluster({}, { refusal: 'the disk is full' }), /^warning \[1\]/],
  ],
  'catch-up-blocked': [
    [
      cluster({}, { ...integrity({ lacksSpaceToCatchUp: true }), ...failing('snapshot-receive') }),
      /^warning \[1\] .* lacks the disk space to catch up => wait/,
    ],
    [
      cluster({}, integrity({ lacksSpaceToCatchUp: true, repairObstacle: 'it needs 2 other voters' })),
      /^warning \[1\] .* keeps its outdated data: it needs 2 other voters => fix the problems of the other servers, or add disk space/,
    ],
    [
      cluster(
        {},
        integrity({ lacksSpaceToCatchUp: true, repairObstacle: 'it needs 2 other voters' }),
        'down',
      ),
      /it needs 2 other voters => start the servers .* or add disk space/,
      'server-down',
    ],
    [
      cluster(seesFollower('lagging'), {
        lastApplied: 0,
        ...integrity({ lacksSpaceToCatchUp: true, repairObstacle: 'needs 9 MiB more disk space' }),
      }),
      /to catch up: needs 9 MiB/,
      'server-lagging',
    ],
    [
      cluster({}, integrity({ lacksSpaceToCatchUp: true, repairObstacle: 'needs 9 MiB more disk space' })),
      /=> add disk space.*replaced-<n>/,
    ],
    [
      cluster(
        {},
        {
          waiting: "for the leader to send it the cluster's state",
          ...integrity({ lacksSpaceToCatchUp: true, repairObstacle: OLD_COPIES_TAKE_SPACE }),
        },
      ),
      /before its rebuild take the space => delete the replaced-<n>/,
    ],
  ],
  'backup-pins-space': [
    [
      cluster({ diskSpace: 'short', pinnedByBackup: { ageMs: 600_000, bytes: 2 ** 30 } }),
      /^warning \[0\] server 0 cannot free up to 1 GiB, because a backup .* => wait until the backup ends/,
      'disk-low',
    ],
  ],
  'disk-low': [
    [cluster({ diskSpace: 'short', spaceRemedy: 'add-space' }), /=> add disk space[^`]*$/],
    [cluster({ diskSpace: 'short', spaceRemedy: 'delete' }), /delete keys[^`]*$/],
    [cluster(full, { diskSpace: 'short' }), /=> add disk space[^`]*$/, 'disk-unwritable'],
    [
      cluster({ diskSpace: 'short', diskFreeBytes: 2 ** 30 }),
      /low on space \(1 GiB free\).*kvraft du.*delete keys/,
    ],
    [
      cluster({ diskSpace: 'short', diskUse: { ownBytes: 2 ** 25, otherBytes: 2 ** 27, cacheBytes: 0 } }),
      /=> add disk space, or delete files outside .* uses 32 MiB of its disk, and other files 128 MiB\); or delete keys/,
    ],
    [
      cluster({
        diskSpace: 'short',
        diskUse: { ownBytes: 2 ** 27, otherBytes: 2 ** 24, cacheBytes: 2 ** 23 },
      }),
      /=> `kvraft du` shows what uses the space/,
    ],
    [
      cluster({ diskSpace: 'short', diskUse: { ownBytes: 2 ** 27, otherBytes: 0, cacheBytes: 2 ** 26 } }),
      /=> add disk space(?!.*delete keys).*; or lower the limit of the cache/,
    ],
    [cluster({}, { diskSpace: 'nearly-full' }), /^warning \[1\] .* nearly full =>/],
  ],
  'cluster-full': [
    [
      cluster({ refusesNewData: true, diskSpace: 'nearly-full' }),
      /^critical \[\] .*kvraft du.*delete keys/,
      'disk-low',
    ],
  ],
  'etcd-alarm': [
    [
      cluster({ alarms: [1, 2].map((member) => ({ type: 'NOSPACE', member })) }),
      /^critical \[\] .* alarm NOSPACE/,
    ],
  ],
  'cache-limited-by-disk': [
    [
      cluster({
        cacheBytesOnDiskMax: 3 * 2 ** 20,
        diskLimitedCaches: [
          { prefix: 'redis/0/my cache:', limits: { bytes: 2 ** 30, keys: 7, evict: 'volatile-lru' } },
        ],
      }),
      /`kvraft quota set 'my cache:' --bytes 2MiB --db 0 --keys 7 --evict volatile-lru`/,
    ],
    [
      cluster({ cacheBytesOnDiskMax: 2_048 }),
      /^warning \[\] a cache has evicted .* about 2 KiB of it => add disk space/,
    ],
    [
      cluster(
        { cacheBytesOnDiskMax: 2_048 },
        { diskUse: { ownBytes: 2 ** 25, otherBytes: 2 ** 27, cacheBytes: 2_048 } },
      ),
      /=> add disk space, or delete files outside .*server 1 uses 32 MiB of its disk, and other files 128 MiB/,
    ],
  ],
  'quota-nearly-used': [
    [
      cluster({ nearlyUsedQuotas: [{ prefix: 'caf\xc3\xa9\n', unit: 'keys', used: 95, limit: 100 }] }),
      /^warning \[\] .* prefix "café\\n" is nearly used up: 95 of 100 keys => `kvraft du`/,
    ],
    [
      cluster({ nearlyUsedQuotas: [{ prefix: '', unit: 'bytes', used: 2_048, limit: 2_048 }] }),
      /for all keys is used up: 2 KiB of 2 KiB.*add --evict/,
    ],
    [
      cluster({ nearlyUsedQuotas: [{ prefix: 'redis/', unit: 'bytes', used: 9, limit: 9 }] }),
      /maxmemory, .* is used up.*CONFIG SET.*maxmemory-policy/,
    ],
    [
      cluster({ nearlyUsedQuotas: [{ prefix: 'redis/2/sess:', unit: 'keys', used: 9, limit: 9 }] }),
      /prefix "sess:" in Redis database 2 is used up.*`kvraft du --db 2`.*`kvraft quota set --db 2 <prefix>/,
    ],
  ],
  'requests-refused': [
    [
      cluster({}, { recentRefusals: [{ limit: 'diskSpace', ageMs: 0, remedy: '' }] }),
      /^warning \[\] the cluster last refused .* diskSpace; its clients were connected to server 1/,
    ],
    [
      cluster(refused(90_000), {}, refused(4_000)),
      /^warning \[0,2\] servers 0, 2 last refused a request 4 s ago .* rateQuota => `kvraft top`.*`kvraft quota set --requests`; this message stays/,
    ],
  ],
  'task-failing': [
    [cluster(failing('audit-log')), /server 0 has a failing audit log: EIO/],
    [cluster(failing('peer-handshake'), 'down', {}), /server 0 cannot connect to a peer/, 'server-down'],
    [cluster({}, {}, failing('peer-connection')), /server 2 cannot reach a running peer/],
    [primaryBackup([failing('peer-connection', 64_000), {}], {}), /server 0 cannot reach a running peer/],
    // A former sole voter has returned from a copy, and has the highest term.
    [
      cluster(
        { ...failing('conflict'), voters: [0], term: 99 },
        { leaderId: 1, ...failing('peer-handshake', 3) },
        { leaderId: 1 },
      ),
      /^warning \[0\] server 0 cannot determine whose data counts[^\n]*$/,
    ],
    [cluster(failing('refusing'), {}, {}), /^warning \[0\] server 0 serves no data/],
    [cluster(failing('refusing')), /^critical .*serves no data/],
    // Server 7 has returned empty under another id, so only the second failure counts.
    [
      cluster(
        { places: [{ id: 0, at: null, voting: { replicasMin: 0 } }] },
        failing('peer-handshake', 7),
        failing('audit-log'),
      ),
      /^warning \[2\] server 2 has a failing audit log[^\n]*$/,
    ],
    // The same, while the leader still has both ids at one address.
    [
      cluster(
        {
          places: [7, 8].map((id) => ({
            id,
            at: { host: 'redis', logPort: 6379, clients: [] },
            voting: { replicasMin: 0 },
          })),
        },
        failing('peer-handshake', 7),
        failing('audit-log'),
      ),
      /^warning \[2\] server 2 has a failing audit log[^\n]*$/,
    ],
    [cluster(failing('from-a-later-version')), /has a failing task, from-a-later-version: EIO/],
    [primaryBackup([{}, {}], failing('tls-files')), /monitor 0 cannot reload its TLS files/],
  ],
  'logins-failing': [
    [
      cluster({ failedLogins: [{ user: 'app', address: '::1', count: 9 }] }),
      /^warning .* 9 logins of user "app" from ::1/,
    ],
  ],
  'backup-lagging': [
    [cluster({ backupLagMs: 3 * DAY, lastBackupAt: NOW - 3 * DAY }), /^warning \[\] .* is 3 days behind/],
  ],
  'backup-overdue': [
    [cluster(schedule(3 * HOUR, HOUR)), /^warning \[\] .* 3 hours old, but their interval is 60 minutes/],
    [cluster(schedule(27 * HOUR, DAY)), /27 hours old/],
  ],
  'backup-unverified': [
    [cluster(verified(HOUR, 'a.log is damaged')), /^warning \[\] .* 60 minutes ago: a.log is damaged/],
    [cluster(verified(3 * DAY, '')), /last verified 3 days ago/],
  ],
  'backup-not-freed': [
    [
      cluster({ backupReport: { garbage: { objects: 2, cause: 'denied' } } }),
      /^warning \[\] .* 2 old objects.*: denied/,
    ],
  ],
  'backup-missing': [
    [
      cluster({ lastBackupAt: null, keys: 1, uptimeMs: HOUR, ...mode('require') }, mode('require')),
      /^notice \[\] no backup/,
    ],
  ],
  'backup-old': [
    [cluster({ lastBackupAt: NOW - 27 * HOUR }), /^notice \[\] the last backup is 27 hours old/],
  ],
  'clock-skew': [[cluster({}, { clockSkewMs: -1_500 }), /^warning \[1\] .* 1\.5 s behind/]],
  'certificate-expiring': [
    [cluster({}, {}, 'expired'), /^critical \[2\] .* has expired.* => renew/],
    [
      cluster(certificate(29 * DAY, 365 * DAY)),
      /^warning \[0\] the certificate of server 0 expires in 29 days/,
    ],
    [cluster(certificate(-HOUR, DAY)), /^critical .* expired 60 minutes ago/],
    [
      cluster(certificate(2 * DAY, 365 * DAY, 'ca')),
      /the CA certificate of server 0 .* => .*`kvraft cert rotate-ca`/,
    ],
  ],
  'legacy-clients': [
    [cluster(legacy(true), legacy(true)), /^notice .*none has connected.* => .*adopt --finish/],
    [
      cluster(legacy(true, {}), legacy(true, { reason: 'shared-user' })),
      /access: 10\.0\.0\.5 \(redis\) without TLS and as the user default, last seen/,
    ],
    [cluster({ legacy: { isAdmitted: true, isOpen: true, clients: [] } }), /^warning .*need no password/],
  ],
  'legacy-client-refused': [
    [cluster(legacy(false, { isRefused: true })), /refused: 10\.0\.0\.5 .*settings set legacyClients 1/],
    [cluster(legacy(true, { isRefused: true })), /legacyAccess/, 'legacy-clients'],
    [
      cluster(legacy(true, redisPassword)),
      /=> give it a token from .*token create web[^,]*; this/,
      'legacy-clients',
    ],
    [cluster(legacy(false, redisPassword)), /token create web.*, or add .*legacyAccess/],
    [cluster(legacy(false, { ...redisPassword, protocol: 'http' })), /token create web[^,]*; this/],
  ],
  'tls-optional': [
    [primaryBackup([mode('allow')], mode('allow')), /allow on all members => .*set tls\.mode to "prefer"/],
    [cluster(mode('prefer'), mode('prefer')), /remove tls\.mode once/],
    [cluster(mode('allow'), mode('prefer')), /do not take the next step/],
    [
      primaryBackup([mode('allow'), mode('allow'), 'down'], {}),
      /allow on server 0, server 1; unknown on server 2; off on monitor 0 => do not take the next step/,
      'server-down',
    ],
  ],
  'data-repaired': [
    [cluster(integrity({ lastRepair: { at: NOW - 3 * HOUR, damage: '' } })), /^notice \[0\] .* 3 hours ago/],
    [cluster(integrity({ lastRepair: { at: NOW, damage: 'its directory is an older copy' } })), /stale data/],
  ],
  'import-active': [
    [cluster({ importedDatabases: [0, 2] }), /^notice \[\] .* keeps databases 0, 2 read-only/],
    [importing('working', '', 4_000), /^notice .* is working/],
    [importing('blocked', 'Redis is down', 4_000), /^warning .* is blocked: Redis is down/],
    [importing('blocked', 'Redis is down', 120_000), /^warning .* has died .* 2 minutes ago/],
    [importing('ended', '', DAY), /^notice .* was stopped/],
    [importing('ended', 'the sides differ', DAY), /^warning .* failed .*: the sides differ/],
  ],
  'upgrade-blocked': [
    [
      cluster(leaderless, 'outdated', 'outdated'),
      /^critical \[1,2\] .* cannot join .* => restart server 1, server 2 with kvraft 0\.7/,
    ],
    [
      cluster({ ...early, ...leaderless }, 'outdated', 'outdated'),
      /^critical \[0,1,2\] server 1, server 2 run .* may be serving.* by server 0 => .* 0\.6\.0 .* beginning with server 0/,
    ],
    [
      cluster({ ...empty, waiting: 'for servers 1, 2 to connect' }, 'outdated', 'outdated'),
      /^critical \[0,1,2\]/,
    ],
    [cluster('outdated'), /^critical \[0\] server 0 runs .* => .* one at a time, and run/],
    [
      cluster(unfinished, unfinished, 'outdated'),
      /^warning \[2\] .* => .* with kvraft 0\.6\.0 one at a time/,
    ],
    [
      cluster({ release: 6 }, {}, 'outdated'),
      /^warning \[2\] .* cannot join .* => restart server 2 with kvraft 0\.7\.0$/,
    ],
    [primaryBackup([{}, {}], {}, {}, 'outdated'), /^warning \[\] monitor 2 runs/],
    [
      cluster(unfinished, unfinished, early),
      /^critical \[2\] no client is served by server 2.* => restart no other server.*`kvraft upgrade --finish`/,
    ],
  ],
  'upgrade-unfinished': [
    [
      cluster(unfinished, unfinished),
      /^notice .* => run `kvraft upgrade --finish` before you restart a server/,
    ],
    [
      cluster({ release: 6, upgrade: 'kvraft upgrade --finish' }),
      /a rollback, which goes only to kvraft 0\.6\.0/,
    ],
    [cluster({ program: '0.6.0' }, {}), /^notice .* 0\.6\.0 on server 0; 0\.7\.0 on server 1/],
    [cluster({ upgrade: 'kvraft upgrade --finish' }), /is waiting for kvraft upgrade --finish/],
    [cluster({ migrating: true }), /still being migrated/],
  ],
  'member-pending': [
    [
      cluster({ voters: [0], places: [{ id: 1, at: null, to: place }] }, 'down'),
      /^notice \[1\] server 1 is expected at new.*`kvraft member remove 1`/,
    ],
  ],
  'settings-differ': [
    [
      cluster(
        configured({ historyMsMax: 1_000 }),
        configured({ historyMsMax: 2_000 }),
        configured({ historyMsMax: 2_000 }),
      ),
      /^warning .* historyMsMax: 1000 on server 0; 2000 on servers 1, 2.*`kvraft settings set historyMsMax <value>`/,
    ],
    [
      cluster(configured({ valueBytesMax: null }), configured({}), configured({ valueBytesMax: 9 })),
      /^warning .* not set on server 0; 9 on server 2.*settings set/,
    ],
    [
      cluster(configured({ redisVersion: '7.2.0' }), configured({ redisVersion: '7.4.0' })),
      /redisVersion.*restart/,
    ],
  ],
  'config-outdated': [
    [cluster({ differences: ['moved'] }, { differences: ['moved'] }), /^notice \[0,1\] servers 0, 1: moved/],
    [cluster({ voters: [0, 1] }, {}, 'down'), /^notice \[2\] server 2 is in the configuration, but/],
    [
      {
        ...cluster({ voters: [0, 1] }, { places: [{ id: 2, at: place }], configFile: '/etc/a.json' }, 'down'),
        configFile: 'own.json',
      },
      /=> remove it from own.json and from \/etc\/a.json on server 1, and restart/,
    ],
    [
      cluster({ differences: ['moved'], configFile: '/etc/a.json' }),
      /=> update \/etc\/a.json on server 0 when/,
    ],
  ],
  'open-to-network': [
    [
      cluster({}, open('clients', 8_000, 6_379), open('clients', 8_000, 6_379)),
      /^warning \[1,2\] servers 1, 2 are open to the network without a password, on ports 8000, 6379 => .*auth on/,
    ],
    [cluster(open('redis.conf', 6_379)), /server 0 is open .* on port 6379 => set requirepass/],
    [cluster(open('peers', 9_000)), /without a cluster secret, on port 9000/],
  ],
  'only-copy': [
    [
      cluster({ keys: 1 }),
      /^notice \[\] server 0 holds the only copy of the data => .*`kvraft adopt <hosts>`/,
    ],
    [cluster({ keys: 1, isFirstStart: false, ...mode('require') }), /`kvraft member add <id> <host>`/],
  ],
  'no-failover': [
    [
      assigned([0], {}, {}),
      /^notice \[\] the cluster tolerates no failure of server 0,.* => start a third server/,
    ],
    [assigned([0, 1], {}, {}), /no failure of server 0 or 1/],
    [
      assigned([0, 1], ...[3, 1].map((usable) => ({ sentinels: { recorded: 3, usable, needed: 2 } }))),
      /server 1 cannot continue alone, because it has 1 of the 3 recorded Sentinels, and needs 2/,
    ],
  ],
  'setting-ignored': [
    [cluster({}, { ignoredSettings: ['ignoring a'] }), /^notice \[1\] server 1: ignoring a/],
  ],
};

for (const code of Object.keys(RULES) as ProblemCode[])
  test(`${code} is found, and causes no other problem`, () => {
    for (const [observation, wanted, ...others] of CASES[code]) {
      assert.deepEqual(codesOf(observation).toSorted(), [code, ...others].toSorted());
      const problem = findProblems(observation).find((each) => each.code === code);
      assert.match(textOf(problem as Problem), wanted);
    }
  });

test('a joining server that knows only itself reports no outage of its cluster', () => {
  const joining = { ...leaderless, voters: [], waiting: 'to be made a member' };
  assert.deepEqual(codesOf(cluster(joining)), ['server-waiting']);
});

test('the manual has the current table of problem codes', async () => {
  assert.equal(readFileSync(PROBLEMS_PAGE, 'utf8'), await problemsPage(), 'run npm run reference');
});

test('the line in the manual names every severity that a problem has', () => {
  const problems = Object.values(CASES).flatMap((cases) => cases.flatMap(([each]) => findProblems(each)));
  for (const { code, severity } of problems) {
    const row = RULES[code as ProblemCode];
    assert.match(`${row.severity} ${row.meaning}`, new RegExp(severity, 'i'), code);
  }
});
