import { KvraftError } from '../../../../common/errors.ts';
import type { AdminCaller, MemberChange, ServerEntry } from '../../../service/admin.ts';
import type { Answers, Call } from '../calls.ts';
import {
  memberIdOf,
  serverIdOf,
  type EtcdBackend,
  type EtcdCluster,
  type EtcdStatus,
} from '../etcd-backend.ts';
import { EtcdError, refusal } from '../etcd-error.ts';
import type { Draft } from '../wire/message.ts';
import { failing, read } from './calling.ts';

type Endpoints = NonNullable<ServerEntry['at']>;
type Peer = Omit<Endpoints, 'clients'>;
type Entry = EtcdStatus['places'][number];

const PORT_MAX = 65_535;
/** The port of a client address such as `etcd:2379`. */
const portOf = (client: string): number => Number(client.split(':')[1]);

/** Wraps an async function as a unary method. */
export const asyncMethod =
  <Request, Response>(run: (request: Request, call: Call<Response>) => Promise<Draft<Response>>) =>
  (request: Request, call: Call<Response>): void =>
    void run(request, call)
      .then((response) => call.answer(response), failing(call))
      .catch((error: unknown) => call.principal.guard.fail(error));

/** Changes the membership. etcd has no error texts for the refusals of kvraft's leader, so they keep their own. */
export async function changeMembers(
  cluster: EtcdCluster,
  change: MemberChange,
  call: Pick<Call<never>, 'principal' | 'deadlineMs'>,
): Promise<void> {
  try {
    await cluster.change(change, call);
  } catch (error) {
    if (!(error instanceof KvraftError) || !['INVALID_ARGUMENT', 'TIMEOUT'].includes(error.code)) throw error;
    const code = error.code === 'TIMEOUT' ? 'unavailable' : 'failedPrecondition';
    throw new EtcdError(code, `kvraft: ${error.message}`);
  }
}

export function clusterAnswers(backend: EtcdBackend): Answers<'etcdserverpb.Cluster'> {
  const { cluster, header } = backend;
  /** URLs have the scheme of the caller's connection, because a port can accept both TLS and plaintext. */
  const url = ({ principal }: AdminCaller, host: string, port: number | string): string =>
    `${principal.peer.isEncrypted === true ? 'https' : 'http'}://${host.includes(':') ? `[${host}]` : host}:${port}`;

  /** As in etcd, a member that has not started has no name and no client URL, and a member that is to move has its new peer URL. */
  const memberOf = (caller: AdminCaller, { id, at, to, copy }: Entry, learners: readonly number[]) => {
    const peer = to ?? at;
    const port = at?.clients.find((client) => client.startsWith('etcd:'))?.slice('etcd:'.length);
    return {
      ID: memberIdOf(id),
      name: at === null ? '' : `${cluster.memberPrefix}${id}`,
      peerURLs: peer === null ? [] : [url(caller, peer.host, peer.logPort)],
      clientURLs: at === null || port === undefined ? [] : [url(caller, at.host, port)],
      isLearner: copy === true || learners.includes(id),
    };
  };

  /** `changed` replaces the entry of its server, because this server may not have applied the change yet. */
  const membersOf = (caller: AdminCaller, { places, learners }: EtcdStatus, changed?: Entry) =>
    [...places.filter(({ id }) => id !== changed?.id), ...(changed === undefined ? [] : [changed])]
      .toSorted((a, b) => a.id - b.id)
      .map((entry) => memberOf(caller, entry, learners));

  return {
    MemberAdd: asyncMethod(async ({ peerURLs, isLearner }, call) => {
      await cluster.authorize('member-add', call);
      const peer = parsePeerUrls(peerURLs);
      const status = await cluster.status(call);
      checkUnused(peer, status.places);
      const { server, place } = newServerAt(peer, status);
      await changeMembers(cluster, { kind: 'add', server, place, copy: isLearner }, call);
      const added: Entry = { id: server, at: null, to: place, ...(isLearner && { copy: true }) };
      return { header: header(), member: memberOf(call, added, []), members: membersOf(call, status, added) };
    }),

    MemberRemove: asyncMethod(async ({ ID }, call) => {
      await cluster.authorize('member-remove', call);
      const status = await cluster.status(call);
      const server = serverIdOf(ID);
      if (!status.places.some(({ id }) => id === server)) throw refusal('memberNotFound');
      await changeMembers(cluster, { kind: 'remove', server }, call);
      return { header: header(), members: membersOf(call, status).filter((member) => member.ID !== ID) };
    }),

    MemberUpdate: asyncMethod(async ({ ID, peerURLs }, call) => {
      await cluster.authorize('member-move', call);
      const peer = parsePeerUrls(peerURLs);
      const status = await cluster.status(call);
      const server = serverIdOf(ID);
      const place = { ...peer, clients: endpointsOf(status, server).clients };
      const others = status.places.filter(({ id }) => id !== server);
      checkUnused(peer, others);
      await changeMembers(cluster, { kind: 'move', server, place }, call);
      const moved = { ...(status.places.find(({ id }) => id === server) as Entry), to: place };
      return { header: header(), members: membersOf(call, status, moved) };
    }),

    MemberList: asyncMethod(async ({ linearizable }, call) => {
      let status = await cluster.status(call);
      if (linearizable) {
        await new Promise((resolve, fail) => {
          const { principal, deadlineMs } = call;
          read(backend, { principal, deadlineMs, fail }, resolve);
        });
        status = await cluster.status(call);
      }
      return { header: header(), members: membersOf(call, status) };
    }),

    MemberPromote: asyncMethod(async ({ ID }, call) => {
      await cluster.authorize('member-promote', call);
      const member = membersOf(call, await cluster.status(call)).find((member) => member.ID === ID);
      if (member === undefined) throw refusal('memberNotFound');
      if (!member.isLearner) throw refusal('memberNotLearner');
      // A server that was added as a voter is promoted automatically once it has caught up.
      const reason = 'a read replica cannot be promoted: remove it, and add it again as a voter';
      throw new EtcdError('failedPrecondition', `kvraft: ${reason}`);
    }),
  };
}

function endpointsOf({ places }: EtcdStatus, server: number): Endpoints {
  const known = places.find(({ id }) => id === server);
  const endpoints = known?.at ?? known?.to;
  if (endpoints === undefined) throw refusal('memberNotFound');
  return endpoints;
}

/** Chooses what `MemberAdd` does not name: the id and the client ports of the new server. */
function newServerAt(peer: Peer, status: EtcdStatus): { server: number; place: Endpoints } {
  const former = status.removed.find(({ at }) => isAt(at, peer));
  if (former?.at) return { server: former.id, place: former.at };
  const all = [...status.places, ...status.removed];
  const own = endpointsOf(status, status.id);
  const taken = [{ ...peer, clients: [] }, ...all.flatMap(({ at, to }) => [at, to])].flatMap((other) =>
    other?.host === peer.host ? [other.logPort, ...other.clients.map(portOf)] : [],
  );
  // Servers that share a host need their own ports, so these keep their distance from the peer port.
  const offset = own.clients.some((client) => taken.includes(portOf(client)))
    ? peer.logPort - own.logPort
    : 0;
  const place = {
    ...peer,
    clients: own.clients.map((client) => client.replace(/\d+$/, String(portOf(client) + offset))),
  };
  if (place.clients.some((client) => portOf(client) < 1 || portOf(client) > PORT_MAX))
    throw refusal('badMemberUrls');
  return { server: 1 + Math.max(...all.map(({ id }) => id)), place };
}

const isAt = (endpoints: Endpoints | null | undefined, { host, logPort }: Peer): boolean =>
  endpoints?.host === host && endpoints.logPort === logPort;

function checkUnused(peer: Peer, entries: readonly Entry[]): void {
  if (entries.some(({ at, to }) => isAt(at, peer) || isAt(to, peer))) throw refusal('peerUrlExists');
}

/** A server has exactly one peer URL, such as http://host:2380. */
function parsePeerUrls([url = '', ...others]: readonly string[]): Peer {
  const [, host = '', port = ''] = /^https?:\/\/(\[[^\]]+\]|[^:/]+):(\d{1,5})\/?$/.exec(url) ?? [];
  if (others.length > 0 || port === '') throw refusal('badMemberUrls');
  return { host: host.replace(/^\[|\]$/g, ''), logPort: Number(port) };
}
