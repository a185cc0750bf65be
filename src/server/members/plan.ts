import { invalid } from '../../common/errors.ts';
import { hasOnlyRedisPort, serverAt } from '../config/configured-address.ts';
import type { KnownAddress } from '../status/member-status.ts';
import { describeTolerance, describeToleranceWith } from '../status/resilience.ts';
import { isSameEndpoints, portOf, type ServerEndpoints } from '../../replication/net/server-address.ts';
import { addressText } from '../../replication/net/tcp-sockets.ts';
import { takenBy, type MemberChange } from '../../replication/replica/members/changes.ts';

/** The current members of the cluster. */
export interface PresentMembers {
  readonly addresses: readonly KnownAddress[];
  /** The ids of the voters, and of the servers that are running. */
  readonly voters: readonly number[];
  readonly running: readonly number[];
  /** The reasons for which running servers reject writes, by id. The others have none, or an empty one. */
  readonly refusals: ReadonlyMap<number, string>;
  /** True if a server needs the cluster secret to join. */
  readonly hasSecret: boolean;
  /** True if a server needs a certificate to join. */
  readonly hasTls: boolean;
  /** True if a server gets its files from the directory of `kvraft init --secure`. */
  readonly isSecure?: boolean;
  /** The shell assignments that name the secret and TLS files, each followed by a space. Undefined if the paths are unknown. */
  readonly variables?: string | undefined;
}

/** What the instructions for starting a new server depend on. */
type JoinFacts = Omit<PresentMembers, 'voters' | 'refusals'>;

/** A validated membership change with its description. */
export interface ChangePlan {
  /** The effects on availability, as text to show before the change is made. */
  readonly costs: readonly string[];
  /** What to send to the leader. */
  readonly change: MemberChange;
  /** The remaining steps after the change, as text. `voters` are the voters left after a removal. */
  readonly done: (voters: readonly number[]) => string;
}

/** Throws `INVALID_ARGUMENT` for a new address in a cluster of `replicaof`. */
export function refuseIfSelfManaged(kind: MemberChange['kind'], addresses: readonly KnownAddress[]): void {
  if (
    (kind === 'add' || kind === 'move') &&
    addresses.some(({ id, at }) => at !== null && hasOnlyRedisPort(serverAt(id, at)))
  )
    throw invalid(
      'the servers of this cluster join by themselves: start one with replicaof, or restart one at its new address',
    );
}

/** Validates a membership change and describes its effects. Throws `INVALID_ARGUMENT` if the change is impossible. */
export function planChange(change: MemberChange, members: PresentMembers): ChangePlan {
  const { server } = change;
  const { addresses, voters, running } = members;
  switch (change.kind) {
    case 'add': {
      const { place: endpoints, copy } = change;
      refuseTaken(server, endpoints, addresses);
      return {
        costs: [
          copy
            ? `server ${server} will be a read replica. As before, ${describeTolerance(voters.length)}`
            : `${describeTolerance(voters.length)}; with server ${server}, ${describeTolerance(voters.length + 1)}`,
        ],
        change,
        done: () => remainingSteps(server, { at: null, to: endpoints }, members),
      };
    }
    case 'move': {
      const { place: endpoints } = change;
      const at = addresses.find(({ id }) => id === server)?.at ?? null;
      refuseTaken(server, endpoints, addresses);
      if (at !== null && isSameEndpoints(at, endpoints)) {
        return {
          costs: [`server ${server} is already at that address and will not be moved`],
          change,
          done: () =>
            members.isSecure === true
              ? `server ${server} stays at ${endpoints.host}`
              : sameAddressAdvice(server, endpoints, running),
        };
      }
      const working = voters.filter((id) => running.includes(id) && (members.refusals.get(id) ?? '') === '');
      const bears = describeToleranceWith(working.length, voters.length);
      return {
        costs: [
          running.includes(server)
            ? `throughout the move, ${bears}`
            : `until server ${server} has moved, ${bears}`,
        ],
        change,
        done: () => remainingSteps(server, { at, to: endpoints }, members),
      };
    }
    case 'transfer':
      refuseUnwritable(server, members);
      return {
        costs: ['clients will wait a few milliseconds at most'],
        change,
        done: () => `server ${server} is the leader`,
      };
    case 'remove':
    case 'forget':
      return planRemoval(server, members);
    case 'enlist':
      throw invalid('only a server can enlist, by starting with replicaof');
  }
}

/** As the leader, such a server would refuse the writes of the whole cluster until it has passed the leadership on. */
function refuseUnwritable(server: number, { refusals }: PresentMembers): void {
  const refusal = refusals.get(server) ?? '';
  if (refusal === '') return;
  const message = `server ${server} cannot become the leader while it rejects writes: ${refusal}`;
  throw invalid(message);
}

function planRemoval(server: number, { addresses, voters, isSecure }: PresentMembers): ChangePlan {
  const staying = voters.filter((voter) => voter !== server).length;
  const costs =
    staying < voters.length && staying > 0 ? [`without server ${server}, ${describeTolerance(staying)}`] : [];
  if (addresses.some(({ id, at }) => id === server && at === null)) {
    return {
      costs,
      change: { kind: 'forget', server },
      done: () => `server ${server} is no longer expected: stop it if it is running`,
    };
  }
  return {
    costs,
    change: { kind: 'remove', server },
    done: (voters) =>
      `server ${server} is not a member of the cluster; voters: ${voters.join(', ')}. ` +
      (isSecure === true
        ? stopAdvice(server, addresses)
        : 'Stop it if it is running, and remove it from the configuration.'),
  };
}

/**
 * The server that was first on its machine has the unit `kvraft`, and today's addresses do not show which one that was.
 * That unit comes last, because it may belong to another server.
 */
function stopAdvice(server: number, addresses: readonly KnownAddress[]): string {
  const host = addresses.find(({ id }) => id === server)?.at?.host;
  return [
    `If it is running, stop it on ${host ?? 'its machine'} with:`,
    `  sudo systemctl disable --now kvraft-${server}`,
    'If that unit does not exist, use:',
    '  sudo systemctl disable --now kvraft',
  ].join('\n');
}

/** Rejects conflicting ports early, before the operator confirms the change. The leader checks again. */
function refuseTaken(server: number, endpoints: ServerEndpoints, addresses: readonly KnownAddress[]): void {
  const ports = [endpoints.logPort, ...endpoints.clients.map(portOf)];
  const twice = ports.find((port, at) => ports.indexOf(port) < at);
  if (twice !== undefined) throw invalid(`port ${twice} is specified twice`);
  const others = addresses.map(({ id, at, to }) => [id, [at, to]] as const);
  const taken = takenBy(server, endpoints, others);
  if (taken !== null) throw invalid(taken);
}

/** The advice for a move to the same address. The operator may be trying to replace a server that has lost its data. */
const sameAddressAdvice = (server: number, { host }: ServerEndpoints, running: readonly number[]): string =>
  running.includes(server)
    ? `server ${server} stays at ${host}`
    : [
        `server ${server} stays at ${host}. If it has lost its data, start it there once with:`,
        `  kvraft server ${server} --rebuild`,
      ].join('\n');

/** The remaining steps to start a server at its expected address, as text. Each command is on its own line. */
export function remainingSteps(
  server: number,
  { at, to }: { readonly at: ServerEndpoints | null; readonly to: ServerEndpoints },
  members: JoinFacts,
): string {
  const isMove = at !== null;
  if (members.isSecure === true)
    return [
      `server ${server} is expected at ${to.host}. Unless it has its files already, this writes them and says how to install them:`,
      `  kvraft member replace ${server} ${to.host}`,
    ].join('\n');
  return [
    `server ${server} is expected at ${to.host}. ${isMove ? 'Unless that is the same machine under a new name, run this there:' : 'Run this there:'}`,
    `  ${members.variables ?? ''}${joinLine(server, members)}`,
    ...preparations(to.host, members),
    ...(isMove
      ? [
          `The new server copies all data from the others and takes over.${members.running.includes(server) ? ' Then stop the server at the old address.' : ''}`,
        ]
      : []),
  ].join('\n');
}

/** What the new server's machine needs before the command can run. */
function preparations(host: string, { hasSecret, hasTls, variables }: JoinFacts): string[] {
  const [secret, tls] =
    variables === undefined
      ? [
          'First copy the cluster secret to a file there, and set KVRAFT_CLUSTER_SECRET_FILE to its path.',
          `The cluster uses TLS: first set KVRAFT_TLS_CERT and KVRAFT_TLS_KEY to the files of a certificate for ${host}, and KVRAFT_TLS_CA to the CA file.`,
        ]
      : [
          'If that is another machine, first copy the cluster secret to the same path there.',
          `The TLS files must exist there, and the certificate must be valid for ${host}.`,
        ];
  return [...(hasSecret ? [secret] : []), ...(hasTls ? [tls] : [])];
}

/**
 * The command that starts an expected server. It joins through a LogPort, which needs the cluster secret but no user.
 */
function joinLine(server: number, { addresses, running }: JoinFacts): string {
  const at = addresses.find(({ id, at }) => id !== server && at !== null && running.includes(id))?.at;
  return `kvraft server ${server} --join ${at == null ? '<host:port of any server>' : addressText({ host: at.host, port: at.logPort })}`;
}
