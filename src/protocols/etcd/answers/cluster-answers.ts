import { KvraftError } from '../../../base/errors.ts';
import type { MemberChange, ServerEntry } from '../../../service/admin.ts';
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
import { read } from './calling.ts';

type Endpoints = NonNullable<ServerEntry['at']>;

/** Wraps an async function as a unary method. */
export const asyncMethod =
  <Request, Response>(run: (request: Request, call: Call<Response>) => Promise<Draft<Response>>) =>
  (request: Request, call: Call<Response>): void =>
    void run(request, call)
      .then(
        (response) => call.answer(response),
        (error: unknown) => {
          if (!(error instanceof EtcdError || error instanceof KvraftError)) throw error;
          call.fail(error);
        },
      )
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
  const url = (host: string, port: number | string): string =>
    `${cluster.scheme}://${host.includes(':') ? `[${host}]` : host}:${port}`;

  /** The members to list. A server is included only once it has joined. */
  const membersOf = ({ places, learners }: EtcdStatus) =>
    places
      .flatMap(({ id, at }) => (at === null ? [] : [{ id, ...at }]))
      .toSorted((a, b) => a.id - b.id)
      .map(({ id, host, logPort, clients }) => {
        const port = clients.find((client) => client.startsWith('etcd:'))?.slice('etcd:'.length);
        return {
          ID: memberIdOf(id),
          name: `server-${id}`,
          peerURLs: [url(host, logPort)],
          clientURLs: port === undefined ? [] : [url(host, port)],
          isLearner: learners.includes(id),
        };
      });

  return {
    MemberAdd: asyncMethod(async ({ peerURLs, isLearner }, call) => {
      await cluster.authorize('member-add', call);
      const peer = parsePeerUrls(peerURLs);
      const status = await cluster.status(call);
      const isPeer = (place?: Endpoints | null): boolean =>
        place?.host === peer.host && place.logPort === peer.logPort;
      const known = status.places.find(({ at, to }) => isPeer(at) || isPeer(to));
      if (known !== undefined && known.at !== null) throw refusal('peerUrlExists');
      // A repeated request finds the server that the first one added.
      const server = known?.id ?? 1 + Math.max(...status.places.map(({ id }) => id));
      // The request names no client ports, so the new server gets those of this one.
      const place = { ...peer, clients: endpointsOf(status, status.id).clients };
      await changeMembers(cluster, { kind: 'add', server, place, copy: isLearner }, call);
      const member = { ID: memberIdOf(server), peerURLs, isLearner };
      return { header: header(), member, members: [...membersOf(status), member] };
    }),

    MemberRemove: asyncMethod(async ({ ID }, call) => {
      await cluster.authorize('member-remove', call);
      const status = await cluster.status(call);
      const server = serverIdOf(ID);
      if (!status.places.some(({ id }) => id === server)) throw refusal('memberNotFound');
      await changeMembers(cluster, { kind: 'remove', server }, call);
      return { header: header(), members: membersOf(status).filter((member) => member.ID !== ID) };
    }),

    MemberUpdate: asyncMethod(async ({ ID, peerURLs }, call) => {
      await cluster.authorize('member-move', call);
      const peer = parsePeerUrls(peerURLs);
      const status = await cluster.status(call);
      const server = serverIdOf(ID);
      const place = { ...peer, clients: endpointsOf(status, server).clients };
      await changeMembers(cluster, { kind: 'move', server, place }, call);
      return { header: header(), members: membersOf(status) };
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
      return { header: header(), members: membersOf(status) };
    }),

    MemberPromote: asyncMethod(async ({ ID }, call) => {
      await cluster.authorize('member-promote', call);
      const member = membersOf(await cluster.status(call)).find((member) => member.ID === ID);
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

/** A server has exactly one peer URL, such as http://host:2380. */
function parsePeerUrls([url = '', ...others]: readonly string[]): Omit<Endpoints, 'clients'> {
  const [, host = '', port = ''] = /^https?:\/\/(\[[^\]]+\]|[^:/]+):(\d{1,5})\/?$/.exec(url) ?? [];
  if (others.length > 0 || port === '') throw refusal('badMemberUrls');
  return { host: host.replace(/^\[|\]$/g, ''), logPort: Number(port) };
}
