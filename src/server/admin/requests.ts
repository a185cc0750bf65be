/**
 * All administrative requests. The command line and other servers send the rows that need the `secret` to the LogPort; their names and
 * fields are the wire format, which every release must keep. HTTP and the etcd API call the other rows on behalf of a user.
 */
import { WRITTEN_VERSIONS } from '../../api/redis/rdb/format.ts';
import { kindsOfHolding } from '../../api/http/holders.ts';
import { invalid, messageOf } from '../../common/errors.ts';
import { isEndpoints } from '../../replication/net/server-address.ts';
import { flag, list, made, oneOf, optional, text, whole, type Shape } from '../protocols/http/http-shapes.ts';
import type { ChangeAnswer, MemberChange } from '../../replication/replica/members/changes.ts';
import { VOTE_HOLD_MS } from '../../replication/raft/read-lease.ts';
import { RaftEngine } from '../../replication/replica/engines/raft-engine.ts';
import type { Diagnostics } from '../cluster/diagnostics.ts';
import { clientsOf, presenceOf, type PresenceParts } from '../cluster/presence.ts';
import { decodeReads } from '../cluster/read-sharing.ts';
import { pointsSince } from '../cluster/series.ts';
import { visibleRequests } from '../cluster/slow-requests.ts';
import { answerTop, mapKeys, readTop, TOP_ROWS_MAX } from '../cluster/top.ts';
import { escapeBytes } from '../listeners/escaped-bytes.ts';
import { SAMPLED_SECONDS } from '../service/activity/samples.ts';
import { SLOW_LOG_LENGTH_MAX } from '../service/activity/slow-log.ts';
import { SERVER_ID_MAX } from '../config/config.ts';
import { visibleObservation, visibleOverview } from '../cluster/overview.ts';
import type { Integrity } from '../integrity/integrity.ts';
import { answerJoin, type JoinParts } from '../members/join.ts';
import type { PeerStatus } from '../members/joiner/standing.ts';
import { planChange, refuseIfSelfManaged } from '../members/plan.ts';
import { compact, readDisks, type CompactionHost } from '../space/compaction.ts';
import type { LocalSpace } from '../space/local-space.ts';
import { compactFields, usageFields, usageRequestOf } from '../space/requests.ts';
import type { RecoveryMode, Survivor } from '../recovery/survivor.ts';
import { visibleStatus, type ServerStatus } from '../status/status.ts';
import { isOfSecureCluster } from '../status/subsystems/access.ts';
import type { Directory } from '../peers/directory.ts';
import { askLeader, askToFinish, type Ask, type FinishResponse } from '../peers/admin-client.ts';
import type { AuditedAction, ClientRow, Member, PeerRow } from './dispatch.ts';
import { fields } from './fields.ts';
import { adoptionRequests, type AdoptionHost } from './adoption-requests.ts';
import { keyRequests } from './key-requests.ts';
import type { KvService } from '../service/kv-service.ts';
import type { SavedFiles, Snapshots, WriteBackRequest } from '../protocols/redis/snapshots.ts';
import type { Detachment, Replication, SettleRequest, Settlement } from '../protocols/redis/replication.ts';
import { clientActions } from '../service/redis/clients.ts';

/** The parts of a server that the handlers use. */
export interface AdminHost extends AdoptionHost, PresenceParts, JoinParts {
  readonly replica: Member['replica'] & { discardLog(index: number): void };
  readonly machine: CompactionHost['machine'];
  readonly directory: CompactionHost['directory'] & Pick<Directory, 'monitors'>;
  readonly clock: Member['clock'];
  readonly service: KvService;
  /** A random id that changes each time the server starts. */
  readonly processId: string;
  readonly status: () => ServerStatus;
  readonly diagnostics: Diagnostics;
  readonly space: LocalSpace;
  readonly survivor: () => Survivor;
  readonly standing: () => PeerStatus | null;
  /** Null until `redis-server` has opened its ports. */
  readonly replication: () => Pick<Replication, 'settings' | 'settle' | 'role' | 'digests'> | null;
  /** Null unless the server has taken the place of a Redis, and has opened its ports. */
  readonly snapshots: () => Snapshots | null;
  /** Restarts this server as the only member of a new cluster. */
  readonly onRecover: (mode: RecoveryMode) => void;
  readonly integrity: Pick<Integrity, 'report' | 'verify' | 'joinSuccessor' | 'isStopped'>;
  /** Sends a LogPort request to a server. This server answers its own without a connection. */
  readonly ask: (server: number, message: object, timeoutMs?: number) => Promise<unknown>;
  /** Like `ask`, but waits longer for a server that is connected. */
  readonly askForReport: (server: number, message: object) => Promise<unknown>;
}

/** How long a read barrier may take: long enough for an election, and for confirming a known leader. */
const ELECTION_MS_MAX = 1_500;
const CONFIRM_MS_MAX = 1_000;
/** Far more lookups than one page of holders needs. */
const LOOKUPS_MAX = 10_000;
const CLIENT_PORTS_MAX = 64;
const CHOICES_MAX = 64;

const NO_REDIS_PORTS = {
  refusal: 'this server does not serve the ports of a redis.conf, or is still starting',
};

const none = fields({});
const integer = whole(Number.MIN_SAFE_INTEGER);
export const serverId = whole(0, SERVER_ID_MAX);

const endpoints = made(
  fields({ host: text, logPort: integer, clients: list(text, CLIENT_PORTS_MAX) }),
  (value) => {
    if (isEndpoints(value)) return value;
    throw invalid('a server needs a valid host name and ports from 1 to 65535');
  },
);

const topSeconds = whole(1, SAMPLED_SECONDS);
const topRows = whole(1, TOP_ROWS_MAX);
const topOrder = oneOf('rate', 'time', 'bytes');
const TOP_ROWS = 20;

const kinds = oneOf('add', 'move', 'remove', 'forget', 'transfer', 'enlist');
const enlistment = fields({ place: endpoints, copy: flag, replicasMin: whole(0), isNew: flag });

const memberChange: Shape<MemberChange> = {
  schema: {},
  read(value, at) {
    const { kind, server } = fields({ kind: kinds, server: serverId }).read(value, at);
    if (kind === 'add') return { kind, server, ...fields({ place: endpoints, copy: flag }).read(value, at) };
    if (kind === 'enlist') return { kind, server, ...enlistment.read(value, at) };
    if (kind === 'move') return { kind, server, ...fields({ place: endpoints }).read(value, at) };
    return { kind, server };
  },
};

const actionOf = ({ kind, server }: MemberChange): AuditedAction => ({
  action: `${kind}-server`,
  target: String(server),
});

/** Identity functions that infer the types of a row from its shape and handler. */
const peer = <Request, Response, Host = Member>(row: PeerRow<Host, Request, Response>) => row;
const client = <Request, Response>(row: ClientRow<AdminHost, Request, Response>) => row;

const successorShape = fields({
  replaces: text,
  clusterId: text,
  serverId,
  host: text,
  port: whole(1, 65_535),
});

const writeBackShape: Shape<WriteBackRequest> = fields({
  isAppendOnly: flag,
  choices: list(text, CHOICES_MAX),
  rdbVersion: optional(oneOf(...WRITTEN_VERSIONS)),
  originVersion: optional(text),
  rdbListpacks: optional(oneOf('padded', 'compact')),
});

async function writeBack({ snapshots }: AdminHost, request: WriteBackRequest): Promise<SavedFiles> {
  const saved = snapshots()?.writeBack(request);
  if (saved === undefined)
    throw invalid('this server does not serve the ports of a redis.conf, or is still starting');
  return saved;
}

/** One attempt at a change. Under the primary-backup engine the response is the status, as for an unknown request. */
const changeAtLeader = <Request>(shape: Shape<Request>, changeOf: (request: Request) => MemberChange) =>
  peer<Request, Partial<ChangeAnswer>>({
    needs: 'secret',
    shape,
    leader: true,
    audit: (request, { state }) =>
      state === 'done' || state === 'removed' || state === 'refused'
        ? { ...actionOf(changeOf(request)), allowed: state !== 'refused' }
        : null,
    handle({ replica: { engine }, clock, status }, request) {
      if (!(engine instanceof RaftEngine)) return status();
      const deadlineMs = clock.monotonicMs() + CONFIRM_MS_MAX;
      return new Promise((resolve) => engine.changeMembers(changeOf(request), deadlineMs, resolve));
    },
  });

const passesBarrier = ({ replica, clock }: Member, msMax: number): Promise<boolean> =>
  new Promise((resolve) => replica.readBarrier(clock.monotonicMs() + msMax, ({ ok }) => resolve(ok)));

interface Refusal {
  /** Empty if the request was accepted. */
  readonly refusal: string;
}

async function beginRecovery(host: AdminHost, clusterId: string, mode: RecoveryMode): Promise<Refusal> {
  const own = host.survivor();
  if (clusterId === '' || own.clusterId !== clusterId || own.lastIndex === 0)
    return { refusal: 'the server has no data of this cluster' };
  if (await passesBarrier(host, CONFIRM_MS_MAX)) return { refusal: 'the server reaches a quorum' };
  // A stop also fails the barrier, and no recovery would follow.
  if (host.integrity.isStopped) return { refusal: 'the server is stopping: repeat the command' };
  if (mode !== 'trial' && host.integrity.verify(false).state !== 'passed')
    return { refusal: "the server's data has not passed verification: repeat the command" };
  host.clock.nextTurn(() => host.onRecover(mode));
  return { refusal: '' };
}

export const adminRequests = {
  ...keyRequests,
  ...adoptionRequests,
  /**
   * Whether a quorum is available. This uses a read barrier, because a leader does not notice at once that it
   * has lost its followers. It first outwaits any read lease, which the asking server may have granted before it stopped.
   */
  serving: peer({
    needs: 'secret',
    shape: none,
    async handle(member) {
      await new Promise<void>((resolve) => member.clock.setTimer(VOTE_HOLD_MS, resolve));
      return passesBarrier(member, ELECTION_MS_MAX - VOTE_HOLD_MS);
    },
  }),
  /** Sent to all members: the leader raises the cluster version without the usual delay. */
  'finish-upgrade': peer<object, FinishResponse>({
    needs: 'secret',
    shape: none,
    audit: (_, { leads, waiting }) =>
      leads && waiting === '' ? { action: 'finish-upgrade', target: '', allowed: true } : null,
    handle({ replica }) {
      if (replica.isLeader) replica.finishUpgrade();
      const { release, upgrade } = replica.status();
      return { leads: replica.isLeader, release, waiting: upgrade };
    },
  }),
  'change-members': changeAtLeader(fields({ change: memberChange }), ({ change }) => change),
  /** The wire format of a removal. */
  remove: changeAtLeader(fields({ server: integer }), ({ server }) => ({ kind: 'remove', server })),
  join: peer({
    needs: 'secret',
    shape: fields({ server: integer }),
    handle: async (host: AdminHost, { server }) =>
      host.replica.engine instanceof RaftEngine
        ? answerJoin(server, host, host.clock.monotonicMs() + ELECTION_MS_MAX)
        : host.status(),
  }),
  /** For WAIT: the number of followers that have an entry. The leader waits up to `waitMs` for `count` of them. */
  'count-copies': peer({
    needs: 'secret',
    shape: fields({ index: whole(0), count: whole(0), waitMs: whole(0, CONFIRM_MS_MAX) }),
    async handle({ replica: { engine }, clock }: Member, { index, count, waitMs }) {
      const endMs = clock.monotonicMs() + waitMs;
      for (let pauseMs = 1; ; pauseMs *= 2) {
        const { node } = engine;
        const peers = node.progress().filter(({ member }) => member !== node.id);
        const copies = peers.filter(({ matchIndex }) => matchIndex >= index).length;
        const leftMs = endMs - clock.monotonicMs();
        if (copies >= count || leftMs <= 0) return { copies };
        await new Promise<void>((resolve) => clock.setTimer(Math.min(pauseMs, leftMs), resolve));
      }
    },
  }),
  'redis-settings': peer({
    needs: 'secret',
    shape: none,
    handle: ({ replication }: AdminHost) => ({ settings: replication()?.settings ?? null }),
  }),
  /** For ACL SAVE on another member. */
  'redis-digests': peer({
    needs: 'secret',
    shape: none,
    handle: ({ replication }: AdminHost) => ({ digests: replication()?.digests ?? [] }),
  }),
  /** The successor's part of FAILOVER. */
  'redis-succeed': peer({
    needs: 'secret',
    shape: none,
    handle: ({ replication }: AdminHost) => (replication()?.role.succeed(), {}),
  }),
  detach: peer<{ readonly isDryRun: boolean }, Refusal & { readonly detachment?: Detachment }, AdminHost>({
    needs: 'secret',
    shape: fields({ isDryRun: flag }),
    audit: ({ isDryRun }, { refusal }) =>
      isDryRun ? null : { action: 'detach', target: '', allowed: refusal === '' },
    handle: async ({ replication }, { isDryRun }) =>
      replication()
        ?.role.detach(isDryRun)
        .then(
          (detachment) => ({ refusal: '', detachment }),
          (error: unknown) => ({ refusal: messageOf(error) }),
        ) ?? NO_REDIS_PORTS,
  }),
  /** The part of the status that a joiner needs, and the history that it takes as proof. */
  standing: peer({ needs: 'secret', shape: none, handle: ({ standing }: AdminHost) => standing() }),
  settle: peer<SettleRequest, Refusal & { readonly settlement?: Settlement }, AdminHost>({
    needs: 'secret',
    shape: fields({
      conflict: optional(text),
      loadsFiles: optional(flag),
      successor: optional(successorShape),
    }),
    audit: ({ successor, conflict = successor?.replaces }, { refusal }) =>
      conflict === undefined ? null : { action: 'settle', target: conflict, allowed: refusal === '' },
    handle: async ({ replication }, request) =>
      replication()
        ?.settle(request)
        .then(
          (settlement) => ({ refusal: '', settlement }),
          (error: unknown) => ({ refusal: messageOf(error) }),
        ) ?? NO_REDIS_PORTS,
  }),
  /** The part of a write-back that the other members do. */
  'redis-write-back': peer<WriteBackRequest, Partial<SavedFiles> & { readonly failure?: string }, AdminHost>({
    needs: 'secret',
    shape: writeBackShape,
    audit: () => ({ action: 'save', target: '', allowed: true }),
    handle: (host, request) =>
      writeBack(host, request).catch((error: unknown) => ({ failure: messageOf(error) })),
  }),
  survivor: peer({ needs: 'secret', shape: none, handle: ({ survivor }: AdminHost) => survivor() }),
  verify: peer({
    needs: 'secret',
    shape: fields({ restart: flag }),
    handle: ({ integrity }: AdminHost, { restart }) => integrity.verify(restart),
  }),
  /** Starts a recovery unless `refusal` says why not. The request names the old cluster, so a duplicate has no effect. */
  recover: peer<{ readonly clusterId: string }, Refusal, AdminHost>({
    needs: 'secret',
    shape: fields({ clusterId: text }),
    audit: ({ clusterId }, { refusal }) => ({
      action: 'recover',
      target: clusterId,
      allowed: refusal === '',
    }),
    handle: (host, { clusterId }) => beginRecovery(host, clusterId, 'keep'),
  }),
  /** Like `recover`, without the fatal requests. The server reopens for a trial too, and then reports it in `survivor`. */
  'skip-entry': peer<{ readonly clusterId: string; readonly isTrial: boolean }, Refusal, AdminHost>({
    needs: 'secret',
    shape: fields({ clusterId: text, isTrial: flag }),
    audit: ({ clusterId, isTrial }, { refusal }) => ({
      action: isTrial ? 'skip-entry-trial' : 'skip-entry',
      target: clusterId,
      allowed: refusal === '',
    }),
    handle: (host, { clusterId, isTrial }) => beginRecovery(host, clusterId, isTrial ? 'trial' : 'skip'),
  }),
  /** Rebuilds a server or a monitor whose cluster a recovery has replaced. */
  rebuild: peer<
    { readonly clusterId: string },
    Refusal,
    Member & { readonly integrity: Pick<Integrity, 'joinSuccessor'> }
  >({
    needs: 'secret',
    shape: fields({ clusterId: text }),
    audit: ({ clusterId }, { refusal }) =>
      refusal === '' ? { action: 'rebuild', target: clusterId, allowed: true } : null,
    handle: async ({ integrity }, { clusterId }) => ({ refusal: await integrity.joinSuccessor(clusterId) }),
  }),
  /** Sent by a server that cannot apply this entry, before it rebuilds itself. */
  'discard-log': peer({
    needs: 'secret',
    shape: fields({ index: whole(0) }),
    handle({ replica }: AdminHost, { index }) {
      replica.discardLog(index);
      return {};
    },
  }),
  process: peer({ needs: 'secret', shape: none, handle: ({ processId }: AdminHost) => processId }),
  slow: peer({
    needs: 'secret',
    shape: none,
    handle: ({ replica: { traces } }) => ({ requests: traces.requests }),
  }),
  top: peer({
    needs: 'secret',
    shape: fields({ seconds: topSeconds, sort: topOrder, limit: topRows, user: optional(text) }),
    handle: ({ service }: AdminHost, question) => answerTop(service, question),
  }),
  'slow-log': peer({
    needs: 'secret',
    shape: fields({
      limit: whole(0, SLOW_LOG_LENGTH_MAX),
      user: optional(text),
      reset: optional(oneOf('entries', 'spikes')),
      settings: optional(
        fields({
          'slowlog-log-slower-than': optional(whole(-1)),
          'slowlog-max-len': optional(whole(0)),
          'latency-monitor-threshold': optional(whole(0)),
        }),
      ),
    }),
    handle: ({ service }: AdminHost, question) => service.activity.slowLog.answer(question),
  }),
  'command-feed': peer({
    needs: 'secret',
    shape: fields({ cursor: optional(whole(0)) }),
    handle: ({ service }: AdminHost, { cursor }) => service.activity.feed.read(cursor),
  }),
  'key-reads': peer({
    needs: 'secret',
    shape: fields({ hashes: text }),
    handle({ machine }: AdminHost, { hashes }) {
      machine.keyUses.addReads(decodeReads(hashes));
      return {};
    },
  }),
  series: peer({ needs: 'secret', shape: none, handle: ({ diagnostics }: AdminHost) => diagnostics.hour }),
  integrity: peer({ needs: 'secret', shape: none, handle: ({ integrity }: AdminHost) => integrity.report() }),
  disk: peer({ needs: 'secret', shape: none, handle: ({ space }: AdminHost) => space.describe() }),
  'seal-history': peer({
    needs: 'secret',
    shape: none,
    handle({ machine }: AdminHost) {
      machine.space.sealHistory();
      return {};
    },
  }),
  reclaim: peer({
    needs: 'secret',
    shape: fields({ name: text, oldest: integer }),
    handle: ({ space }: AdminHost, { name, oldest }) => ({ outcome: space.reclaim(name, oldest) }),
  }),
  presence: peer({
    needs: 'secret',
    shape: fields({
      keys: list(text, LOOKUPS_MAX),
      leases: list(integer, LOOKUPS_MAX),
      sessions: list(integer, LOOKUPS_MAX),
    }),
    handle: presenceOf,
  }),
  clients: peer({
    needs: 'secret',
    shape: fields({ after: integer, limit: whole(0, LOOKUPS_MAX) }),
    handle: clientsOf,
  }),
  'redis-clients': peer({
    needs: 'secret',
    shape: fields({
      action: oneOf(...clientActions),
      ids: list(integer, LOOKUPS_MAX),
      type: optional(text),
      user: optional(text),
      address: optional(text),
    }),
    handle: ({ service }: AdminHost, request) => ({ lines: service.redis.clients.run(request) }),
  }),

  /** The status is also the response to every LogPort request that has no row above. */
  status: client({
    needs: 'login',
    shape: none,
    handle: ({ status }, _, principal) => visibleStatus(status(), principal),
  }),
  cluster: client({
    needs: 'login',
    shape: none,
    handle: async ({ diagnostics }, _, principal) => visibleOverview(await diagnostics.overview(), principal),
  }),
  /** The status of all members as this server gets it at their peer ports, which a client cannot use. */
  'cluster-members': client({
    needs: 'login',
    shape: none,
    handle: async ({ diagnostics }, _, principal) =>
      visibleObservation((await diagnostics.overview()).observation, principal),
  }),
  /** Returns the last response of the leader of the servers or of the monitors, or null if there was none. */
  'cluster-finish-upgrade': client({
    needs: 'manage',
    shape: fields({ ofMonitors: flag }),
    audit: () => ({ action: 'finish-upgrade', target: '' }),
    handle: ({ directory, addressOf }, { ofMonitors }) =>
      askToFinish(
        ofMonitors
          ? directory.monitors.map(({ address }) => address)
          : directory.servers.flatMap(({ id }) => addressOf(id) ?? []),
      ),
  }),
  'cluster-series': client({
    needs: 'login',
    shape: fields({ server: optional(integer), since: optional(integer) }),
    handle: async (host, { server = host.serverId, since = 0 }) =>
      pointsSince(await host.diagnostics.series(server), since),
  }),
  'cluster-slow': client({
    needs: 'login',
    shape: fields({ server: optional(integer) }),
    async handle({ diagnostics }, { server }, principal) {
      const { requests, silent } = await diagnostics.slowRequests();
      const wanted = requests.filter((request) => server === undefined || request.server === server);
      return { silent, requests: visibleRequests(wanted, principal) };
    },
  }),
  /** Users other than administrators see only their own requests, and of those only the keys that they can read. */
  'cluster-top': client({
    needs: 'login',
    shape: fields({ seconds: optional(topSeconds), sort: optional(topOrder), limit: optional(topRows) }),
    async handle(
      { directory, askForReport, service },
      { seconds = SAMPLED_SECONDS, sort = 'rate', limit = TOP_ROWS },
      principal,
    ) {
      const permissions = principal.enforcedPermissions;
      const user = permissions === null || permissions.mayAll('manage') ? undefined : principal.user;
      const servers = directory.servers.map(({ id }) => id);
      const isVisible = (prefix: string): boolean => permissions?.mayReadSome(prefix) ?? true;
      const top = await readTop(
        servers,
        askForReport,
        { seconds, sort, limit, user },
        isVisible,
        service.store.reservedDatabases,
      );
      return mapKeys(top, (key) => ({ key: escapeBytes(key) }));
    },
  }),
  'cluster-holders': client({
    needs: 'login',
    shape: fields({ what: oneOf(...kindsOfHolding), after: text }),
    handle: ({ diagnostics }, { what, after }, principal) => diagnostics.holders.page(what, after, principal),
  }),
  /** Includes all acknowledged writes if there is a quorum, and otherwise uses what this server has applied. */
  'cluster-usage': client({
    needs: 'login',
    shape: fields(usageFields),
    async handle(host, request, principal, { signal }) {
      const isStale = !(await passesBarrier(host, CONFIRM_MS_MAX));
      const usage = await host.service.usage.measure(principal, usageRequestOf(request), signal);
      return { answeredBy: host.serverId, isStale, ...usage };
    },
  }),
  'cluster-disks': client({
    needs: 'login',
    shape: none,
    handle: (host) => readDisks({ ...host, ask: host.askForReport }),
  }),
  /** As for etcd's Defragment, the local permissions decide, because full disks can cost the quorum. The log checks them for the history. */
  'cluster-compact': client({
    needs: 'manage',
    shape: fields(compactFields),
    audit: ({ isTrial }, allowed) =>
      isTrial === true && allowed ? null : { action: 'defragment', target: '' },
    handle: (host, request, _, caller) => compact(host, request, caller),
  }),
  /**
   * Plans a change and, unless it is a dry run, retries until the leader has committed it. Returns its effects as text.
   */
  'cluster-change': client({
    needs: 'manage',
    shape: fields({ change: memberChange, isTrial: flag }),
    isChange: ({ isTrial }) => !isTrial,
    audit: ({ change, isTrial }, allowed) => (isTrial && allowed ? null : actionOf(change)),
    handle: (host, { change, isTrial }) => changeMembers(host, change, isTrial),
  }),
  'write-back': client<WriteBackRequest, SavedFiles>({
    needs: 'manage',
    shape: writeBackShape,
    audit: () => ({ action: 'save', target: '' }),
    handle: writeBack,
  }),
  /**
   * Performs only the permission check and writes its audit record, for etcd methods that do their own checks or have
   * no effect.
   */
  authorize: client({
    needs: 'manage',
    shape: fields({ action: text }),
    audit: ({ action }) => ({ action, target: '' }),
    handle: () => undefined,
  }),
};

async function changeMembers(host: AdminHost, change: MemberChange, isTrial: boolean): Promise<string[]> {
  const { replica, serverId, diagnostics, ask } = host;
  if (!(replica.engine instanceof RaftEngine)) {
    const message =
      'the primary-backup engine does not support membership changes: edit the configuration instead';
    throw invalid(message);
  }
  const { servers } = await diagnostics.overview();
  const { places: addresses, voters } = host.status();
  // Adoption moves these servers through their peer ports.
  refuseIfSelfManaged(change.kind, addresses);
  const running = servers.flatMap(({ id, up, isEmptied }) => (up && !isEmptied ? [id] : []));
  const own = host.addressOf(serverId);
  const plan = planChange(change, {
    addresses,
    voters,
    running,
    refusals: new Map(servers.flatMap((row) => (row.up ? [[row.id, row.refusal]] : []))),
    hasSecret: own?.secret?.isRequired === true,
    hasTls: own?.tls != null,
    isSecure: isOfSecureCluster(host.status()),
  });
  if (isTrial) return [...plan.costs];
  const asks: Ask[] = [(message) => ask(serverId, message)];
  // A removed server no longer hears the leader, so it must learn the outcome from the others. `passedOn` prevents a second audit record.
  if (change.kind === 'remove' && change.server === serverId) {
    for (const id of running.filter((id) => id !== serverId))
      asks.push((message) => ask(id, { ...message, passedOn: true }));
  }
  return [...plan.costs, plan.done(await askLeader(plan.change, asks))];
}
