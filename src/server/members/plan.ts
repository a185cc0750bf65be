import { KvraftError } from '../../base/errors.ts';
import { bearable, bearableWith } from '../cluster/resilience.ts';
import { isSameEndpoints, portOf, type ServerEndpoints } from '../../net/server-address.ts';
import { addressText } from '../../net/tcp-sockets.ts';
import { takenBy, type MemberChange } from '../../replica/members/changes.ts';
import type { KnownAddress } from '../status.ts';

/** The members as they are. */
export interface PresentMembers {
  readonly places: readonly KnownAddress[];
  /** The ids of those that vote, and of those that run. */
  readonly voters: readonly number[];
  readonly running: readonly number[];
  /** Only who knows the secret of the cluster may join it. */
  readonly hasSecret: boolean;
}

/** A change that can be asked for. */
export interface ChangePlan {
  /** What it costs, in words, before anything is done. */
  readonly costs: readonly string[];
  /** What to send to the leader. */
  readonly change: MemberChange;
  /** What is left to do once it is made, in words; `voters` vote after a removal. */
  readonly done: (voters: readonly number[]) => string;
}

/** Says what a change of the members costs, and how it is asked for. Throws `INVALID_ARGUMENT` for one that cannot be. */
export function planChange(change: MemberChange, members: PresentMembers): ChangePlan {
  const { server } = change;
  const { places, voters, running } = members;
  switch (change.kind) {
    case 'add': {
      const { place, copy } = change;
      refuseTaken(server, place, places);
      return {
        costs: [
          copy
            ? `server ${server} only copies. As before, ${bearable(voters.length)}`
            : `${bearable(voters.length)}; with server ${server}, ${bearable(voters.length + 1)}`,
        ],
        change,
        done: () => whatRemains(server, { at: null, to: place }, members),
      };
    }
    case 'move': {
      const { place } = change;
      const at = places.find(({ id }) => id === server)?.at ?? null;
      refuseTaken(server, place, places);
      if (at !== null && isSameEndpoints(at, place)) {
        return {
          costs: [`server ${server} is there already: it is not moved`],
          change,
          done: () => whatHelpsInPlace(server, place, running),
        };
      }
      const bears = bearableWith(voters.filter((id) => running.includes(id)).length, voters.length);
      return {
        costs: [
          running.includes(server) ? `all the time ${bears}` : `until server ${server} is there, ${bears}`,
        ],
        change,
        done: () => whatRemains(server, { at, to: place }, members),
      };
    }
    case 'transfer':
      return {
        costs: ['clients wait for some milliseconds at most'],
        change,
        done: () => `server ${server} leads`,
      };
    case 'remove':
    case 'forget':
      return planRemoval(server, members);
  }
}

function planRemoval(server: number, { places, voters }: PresentMembers): ChangePlan {
  const staying = voters.filter((voter) => voter !== server).length;
  const costs =
    staying < voters.length && staying > 0 ? [`without server ${server}, ${bearable(staying)}`] : [];
  if (places.some((place) => place.id === server && place.at === null)) {
    return {
      costs,
      change: { kind: 'forget', server },
      done: () => `server ${server} is not expected any more: stop it, if it runs`,
    };
  }
  return {
    costs,
    change: { kind: 'remove', server },
    done: (voters) =>
      `server ${server} is no member of the cluster; those that vote: ${voters.join(', ')}. ` +
      'Stop it, if it runs, and take it out of the configuration.',
  };
}

/** Here, so that whoever asks learns it before anything is agreed on; the leader looks again. */
function refuseTaken(server: number, place: ServerEndpoints, places: readonly KnownAddress[]): void {
  const ports = [place.logPort, ...place.clients.map(portOf)];
  const twice = ports.find((port, at) => ports.indexOf(port) < at);
  if (twice !== undefined)
    throw new KvraftError('INVALID_ARGUMENT', `port ${twice} is named for two purposes`);
  const others = places.map(({ id, at, to }) => [id, [at, to]] as const);
  const taken = takenBy(server, place, others);
  if (taken !== null) throw new KvraftError('INVALID_ARGUMENT', taken);
}

/** Somebody may have meant to replace a server on its own machine, as it has lost its data. */
const whatHelpsInPlace = (server: number, { host }: ServerEndpoints, running: readonly number[]): string =>
  running.includes(server)
    ? `server ${server} stays at ${host}`
    : [
        `server ${server} stays at ${host}. If it has lost its data, start it there once with:`,
        `  kvraft server ${server} --rebuild`,
      ].join('\n');

/** What is left to do until a server is where it is expected, in words; commands stand in lines of their own. */
export function whatRemains(
  server: number,
  { at, to }: { readonly at: ServerEndpoints | null; readonly to: ServerEndpoints },
  members: Omit<PresentMembers, 'voters'>,
): string {
  const isMove = at !== null;
  return [
    `server ${server} is expected at ${to.host}. ${isMove ? 'Unless it is the same machine by another name, run there:' : 'Run there:'}`,
    `  ${joinLine(server, members)}`,
    ...(members.hasSecret
      ? ['Put the secret of the cluster there first, in a file that KVRAFT_CLUSTER_SECRET_FILE names.']
      : []),
    ...(isMove
      ? [
          `It gets all data from the others and takes over.${members.running.includes(server) ? ' Then stop the server at the old place.' : ''}`,
        ]
      : []),
  ].join('\n');
}

/** What starts a server that is expected. At a LogPort it needs no user, for the secret of the cluster is enough. */
function joinLine(server: number, { places, running }: Omit<PresentMembers, 'voters'>): string {
  const at = places.find(({ id, at }) => id !== server && at !== null && running.includes(id))?.at;
  return `kvraft server ${server} --join ${at == null ? '<host:port of any server>' : addressText({ host: at.host, port: at.logPort })}`;
}
