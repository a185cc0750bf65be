/** The peer requests with which a server without data gets an identity in a cluster. */
import { KvraftError, messageOf, misconfigured } from '../../../common/errors.ts';
import { isSameEndpoints } from '../../../replication/net/server-address.ts';
import { addressText } from '../../../replication/net/tcp-sockets.ts';
import { serverOf } from '../../../replication/raft/types.ts';
import type { ChangeAnswer, MemberChange } from '../../../replication/replica/members/changes.ts';
import type { ServerAt } from '../../peers/directory.ts';
import type { Endpoint } from '../../protocols/redis/cluster-view.ts';
import type { JoinAnswer, NewIncarnation } from '../join.ts';
import type { PeerStatus } from './standing.ts';

/** Sends a request to one peer port. The response is null while that server starts. */
export type Ask = (request: object) => Promise<unknown>;

/** The request with which a server adds itself. */
type Entry = Extract<MemberChange, { readonly kind: 'add' | 'enlist' }>;

export interface Application {
  readonly addresses: readonly Endpoint[];
  readonly ask: (address: Endpoint, request: object) => Promise<unknown>;
  /** Null for an id that the cluster has never had. */
  readonly serverId: number | null;
  /** Whether it takes the place of an earlier member with its id. */
  readonly replacesMember?: boolean;
  /** Absent if an operator adds the server. */
  readonly entry?: ((server: number) => Entry) | undefined;
  /** Whether the cluster's address for the server is this machine's. The machine that a move has replaced must not take over again. */
  readonly isOwnHost: (host: string) => boolean;
  /** The clusters that must not be joined, because others have replaced them. */
  readonly replaced: readonly string[];
}

export interface Admission {
  readonly serverId: number;
  readonly joins: NewIncarnation;
  readonly addresses: readonly ServerAt[];
}

/** Makes one attempt at a change, and returns whether it is committed. Rejects if the cluster refuses it. */
export async function requestEntry(ask: Ask, change: Entry): Promise<boolean> {
  for (let attempts = 0; attempts < 2; attempts++) {
    const answer = (await ask({ ask: 'change-members', change })) as ChangeAnswer | null;
    if (answer?.state === 'refused') throw misconfigured(answer.reason);
    if (answer?.state !== 'begun') return answer?.state === 'done';
  }
  return false;
}

/** Asks under which identity, and with which settings, a cluster expects a server. */
export async function requestIdentity(ask: Ask, server: number): Promise<JoinAnswer> {
  const answer = await ask({ ask: 'join', server });
  if (answer === null) return { state: 'not-yet', reason: 'the server is still starting' };
  if ('state' in Object(answer)) return answer as JoinAnswer;
  const message =
    'the contacted server does not support --join, because it is too old or uses the primary-backup engine. Start the new server with a configuration file';
  throw new KvraftError('UNSUPPORTED_VERSION', message);
}

/** Returns null if another attempt can succeed at once. Rejects with the reason otherwise. */
export async function askToJoin(application: Application): Promise<Admission | null> {
  const { ask, status } = await memberWithLeader(application);
  const { clusterId, members, places = [] } = status;
  const serverId = application.serverId ?? unusedId(status, application);
  const place = places.find(({ id }) => id === serverId);
  const requireOwnHost = (host: string | undefined): void => {
    if (host !== undefined && !application.isOwnHost(host))
      throw misconfigured(`server ${serverId} already runs at ${host}: remove it, or stop this one`);
  };
  const entry = application.entry?.(serverId);
  if (entry !== undefined) {
    requireOwnHost((place?.to ?? place?.at)?.host);
    const isMember = [...status.voters, ...status.learners].includes(serverId);
    if (!isMember && !(await requestEntry(ask, entry).catch(ignoreIfTaken))) return null;
  }
  const addresses = places.flatMap(({ id, at }) => (at === null ? [] : { id, ...at }));
  // Generation 0 is for the founders.
  if (!members.some((member) => serverOf(member) === serverId))
    return { serverId, joins: { clusterId, generation: 1 }, addresses };
  if (application.replacesMember !== true) return null;
  const answer = await requestIdentity(ask, serverId);
  if (answer.state === 'refused') throw misconfigured(answer.reason);
  if (answer.state !== 'expected') return null;
  requireOwnHost(
    answer.config.servers.flatMap((each) => ('id' in each && each.id === serverId ? each : []))[0]?.hostname,
  );
  return { serverId, joins: { clusterId: answer.clusterId, generation: answer.generation }, addresses };

  /** Another server can have chosen the same id. */
  async function ignoreIfTaken(error: unknown): Promise<false> {
    const now =
      application.serverId === null ? ((await ask({ ask: 'standing' })) as PeerStatus | null) : null;
    if (now?.places?.some(({ id }) => id === serverId) === true) return false;
    throw error;
  }
}

/** The id of an earlier attempt, unless that is bound to a data directory, or else a new one. */
function unusedId({ members, places = [] }: PeerStatus, { entry }: Application): number {
  const bound = members.map(serverOf);
  const pending = places.find(({ id, at, to }) => {
    const own = entry?.(id).place;
    return (
      at === null && to !== undefined && own !== undefined && isSameEndpoints(to, own) && !bound.includes(id)
    );
  });
  return pending?.id ?? Math.max(...bound, ...places.map(({ id }) => id)) + 1;
}

async function memberWithLeader(application: Application): Promise<{ ask: Ask; status: PeerStatus }> {
  const reasons: string[] = [];
  let isRunning = false;
  const askAt = async (address: Endpoint): Promise<{ ask: Ask; status: PeerStatus }> => {
    const ask: Ask = (request) => application.ask(address, request);
    const status = (await ask({ ask: 'standing' }).catch((error: unknown) => {
      reasons.push(`${addressText(address)} (${messageOf(error)})`);
      return null;
    })) as PeerStatus | null;
    const isCurrent =
      status !== null && status.clusterId !== '' && !application.replaced.includes(status.clusterId);
    if (isCurrent && status.leaderId !== null) return { ask, status };
    isRunning ||= isCurrent;
    throw new Error('no leader');
  };
  return Promise.any(application.addresses.map(askAt)).catch(() => {
    const message = isRunning
      ? 'its cluster has no leader: start a majority of the voters, or if their data is lost, run kvraft recover on a server that has the data'
      : `no member responds at ${reasons.sort().join(', ') || 'a known address'}: start them, and check that this server can reach their addresses`;
    throw new KvraftError('UNREACHABLE', message);
  });
}
