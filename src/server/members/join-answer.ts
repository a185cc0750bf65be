import { nodeClock } from '../../base/node-clock.ts';
import { generationOf, serverOf } from '../../raft/types.ts';
import type { Transport } from '../../net/transport.ts';
import type { ServerEndpoints } from '../../net/server-address.ts';
import type { AddressBook } from '../../replica/members/address-book.ts';
import type { RaftReplica } from '../../replica/raft-engine.ts';
import type { ServerInput } from '../config-input.ts';
import type { ClusterConfig } from '../config.ts';
import { serverAt } from '../configured-address.ts';
import { listenerName } from '../config-listeners.ts';
import { sharedSettings, type ToldConfig } from './shared-settings.ts';

/** Asks any server what a new one has to know that is to join under this id. */
export interface JoinRequest {
  readonly ask: 'join';
  readonly server: number;
}

/** What the new server begins with, or why it cannot. */
export type JoinAnswer =
  | {
      readonly state: 'expected';
      readonly clusterId: string;
      /** Of the life that begins with an empty folder. */
      readonly generation: number;
      /** What all servers must agree on, and where they are. */
      readonly config: ToldConfig;
    }
  | { readonly state: 'refused'; readonly reason: string }
  /** Nobody can say it now. */
  | { readonly state: 'not-yet'; readonly reason: string };

const CONFIRM_MS_MAX = 1_500;

export const isJoinRequest = (request: unknown): request is JoinRequest =>
  typeof request === 'object' &&
  request !== null &&
  'ask' in request &&
  request.ask === 'join' &&
  'server' in request &&
  Number.isSafeInteger(request.server);

interface Joined {
  readonly config: ClusterConfig;
  readonly places: AddressBook;
  readonly replica: Pick<RaftReplica<unknown>, 'readBarrier' | 'status'>;
  readonly transport: Pick<Transport, 'connected'>;
}

/** Answers once this server knows everything that was committed before. */
export function answerJoin(
  { server }: JoinRequest,
  { config, places, replica, transport }: Joined,
  respond: (answer: JoinAnswer) => void,
): void {
  replica.readBarrier(nodeClock.monotonicMs() + CONFIRM_MS_MAX, ({ ok }) => {
    if (!ok) return respond({ state: 'not-yet', reason: 'no majority of the servers answers' });
    const { at = null, to } = places.entryOf(server) ?? {};
    const place = to ?? at ?? places.servers.get(server);
    if (place === undefined) {
      const reason = `the cluster does not expect server ${server}: say where it is to be with "kvraft member add ${server} <host>"`;
      return respond({ state: 'refused', reason });
    }
    if (to === undefined && transport.connected(server)) {
      const reason = `server ${server} runs at ${place.host}: to have it elsewhere, use "kvraft member move ${server} <host>"`;
      return respond({ state: 'not-yet', reason });
    }
    const others = [...places.servers].filter(([id]) => id !== server);
    const servers = [...others, [server, place] as const].map(([id, where]) => entryAt(id, where));
    const { clusterId, members } = replica.status();
    const lives = members.filter((member) => serverOf(member) === server).map(generationOf);
    respond({
      state: 'expected',
      clusterId,
      generation: Math.max(0, ...lives) + 1,
      config: { ...sharedSettings(config), servers },
    });
  });
}

/** The entry of a configuration for a server at a place. */
export function entryAt(server: number, place: ServerEndpoints): ServerInput {
  const { id, hostname, clientPort, logPort, listeners } = serverAt(server, place);
  const [first, ...others] = listeners;
  return {
    id,
    hostname,
    clientPort,
    logPort,
    ...(first?.protocol === 'text' && { dialect: first.dialect }),
    listen: others.map((listener) => `${listenerName(listener)}:${listener.port}`),
  };
}
