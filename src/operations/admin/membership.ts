/** Adds, moves and removes servers, and transfers the leadership. */
import { invalid, KvraftError } from '../../common/errors.ts';
import { isSameEndpoints, portOf, type ServerEndpoints } from '../../replication/net/server-address.ts';
import { takenBy, type MemberChange } from '../../replication/replica/members/changes.ts';
import { absenceOf, type KnownAddress } from '../../server/status/member-status.ts';
import { stopsBefore, type Change } from '../change.ts';
import type { AdminClient } from './admin-client.ts';
import { memberAddresses, type StatusRow } from './status-rows.ts';

const CHANGE_CONFIG = 'change the configuration, then restart the monitors and servers one at a time';

/** The alternative to each membership change under the primary-backup engine. */
const alternatives = {
  add: CHANGE_CONFIG,
  move: CHANGE_CONFIG,
  remove:
    'stop the server, remove it from the configuration, then restart the other servers and the monitors one at a time',
  transfer: 'the view service chooses the primary',
};

export type ChangeKind = keyof typeof alternatives;

/** Reports the risks of a change as notices, applies the change, and reports the next steps. */
export async function changeMembers(
  admin: AdminClient,
  kind: ChangeKind,
  changeOf: (places: readonly KnownAddress[]) => MemberChange,
  mode: Change,
): Promise<void> {
  const { isDryRun, reporter } = mode;
  if (admin.members.engine === 'primary-backup')
    throw invalid(`the primary-backup engine has no voters: ${alternatives[kind]}`);
  const rows = await admin.respondingServers();
  const places = reportedAddresses(rows);
  const change = changeOf(places);
  if ('place' in change) checkPorts(change.server, change.place, places);
  if (isDryRun) checkMember(change, places, rows.flatMap((row) => (row.up ? [row.voters] : []))[0] ?? []);
  const reportCost = (cost: string): void => {
    if (kind !== 'transfer') reporter.notice(cost);
  };
  const lines = await admin.ask('cluster-change', { change, isTrial: isDryRun }, reportCost);
  (isDryRun ? lines : lines.slice(0, -1)).forEach(reportCost);
  if (!stopsBefore(mode, changeText(change))) reporter.info(lines.at(-1) ?? '');
}

/** For a dry run, which does not reach the leader: throws for a server to which the change cannot apply. */
export function checkMember(
  change: MemberChange,
  places: readonly KnownAddress[],
  voters: readonly number[],
): void {
  const { kind, server } = change;
  const known = places.find(({ id }) => id === server);
  const isElsewhere = 'place' in change && known?.at != null && !isSameEndpoints(known.at, change.place);
  if (kind === 'add' && isElsewhere) throw invalid(`server ${server} is already a member`);
  if (kind !== 'add' && known === undefined) throw invalid(`the cluster has no server ${server}`);
  if (kind === 'transfer' && !voters.includes(server)) throw invalid(`server ${server} is not a voter`);
  if ((kind === 'remove' || isElsewhere) && voters.join() === `${server}`)
    throw invalid(`server ${server} is the only voter`);
}

/** An imperative phrase. */
export const changeText = (change: MemberChange): string =>
  change.kind === 'transfer'
    ? `make server ${change.server} the leader`
    : `${change.kind} server ${change.server}${'place' in change ? ` ${change.kind === 'add' ? 'at' : 'to'} ${change.place.host}` : ''}`;

/** The member addresses. Throws with the reason if no server reports them. */
export function reportedAddresses(rows: readonly StatusRow[]): readonly KnownAddress[] {
  const places = memberAddresses(rows);
  if (places.length > 0) return places;
  const refusing = rows.find(({ refused }) => refused);
  throw refusing?.up === false
    ? new KvraftError('INVALID_CONFIG', absenceOf('server', refusing))
    : new KvraftError('UNREACHABLE', 'no server reported the member addresses');
}

/** Throws if other servers on the same host use some of these ports, and suggests options for ports that they do not use. */
export function checkPorts(server: number, wanted: ServerEndpoints, places: readonly KnownAddress[]): void {
  const taken = takenBy(
    server,
    wanted,
    places.map(({ id, at, to }) => [id, [at, to]] as const),
  );
  if (taken === null) return;
  const portsOf = ({ logPort, clients }: ServerEndpoints): number[] => [logPort, ...clients.map(portOf)];
  const others = places
    .flatMap(({ id, at, to }) => (id === server ? [] : [at, to]))
    .flatMap((other) => (other?.host === wanted.host ? portsOf(other) : []));
  const used = new Set([...others, ...portsOf(wanted)]);
  const suggest = (option: string, port: number): string[] => {
    if (!others.includes(port)) return [];
    let free = port;
    while (used.has(free)) free++;
    used.add(free);
    return [`${option}${free}`];
  };
  const [first = '', ...further] = wanted.clients;
  const options = [
    ...suggest('--client-port ', portOf(first)),
    ...suggest('--log-port ', wanted.logPort),
    ...further.flatMap((client) => suggest(`--listen ${client.replace(/\d+$/, '')}`, portOf(client))),
  ];
  throw invalid(`${taken}: choose other ports, for example with ${options.join(' ')}`);
}
