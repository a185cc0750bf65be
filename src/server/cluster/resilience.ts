import type { StatusRow } from '../status.ts';

type Up = Extract<StatusRow, { readonly up: true }>;

/** How many servers must agree to something. */
export const majorityOf = (voters: number): number => Math.floor(voters / 2) + 1;

/** What a cluster survives in which so many servers vote. */
export function bearable(voters: number): string {
  const votes = voters === 1 ? 'one server votes' : `${voters} servers vote`;
  return `${votes}, ${mayFail(voters - majorityOf(voters))}`;
}

const mayFail = (count: number): string =>
  count === 0 ? 'none may fail' : count === 1 ? 'one may fail' : `${count} may fail`;

/** The servers that answer, those first that know most. */
export const byKnowledge = (servers: readonly StatusRow[]): readonly Up[] =>
  servers.filter((server) => server.up).toSorted((a, b) => b.term - a.term || b.commitIndex - a.commitIndex);

/**
 * Whether a server runs without the data that its cluster knows it by: its folder is lost, or another one. The others refuse it, and it has
 * no vote until it is rebuilt.
 */
export function isEmptied(server: StatusRow, servers: readonly StatusRow[]): boolean {
  const [newest] = byKnowledge(servers);
  const isOfNone = server.up && server.clusterId === '' && server.voters.includes(server.id);
  return isOfNone && newest !== undefined && newest.clusterId !== '';
}

/** Of the servers that have a vote, those that can use it now. */
export function votersNow(servers: readonly StatusRow[]): readonly number[] {
  const [newest] = byKnowledge(servers);
  const able = servers.filter((server) => server.up && !isEmptied(server, servers)).map(({ id }) => id);
  return newest?.voters.filter((id) => able.includes(id)) ?? [];
}

/** What a cluster bears in which only some of the servers that vote can do so: who has failed cannot fail any more. */
export function bearableWith(running: number, voters: number): string {
  if (running === voters) return bearable(running);
  const spare = running - majorityOf(voters);
  const answering = `${running} of ${voters} servers that vote ${running === 1 ? 'answers' : 'answer'}`;
  if (spare >= 0) return `${answering}: of these ${mayFail(spare)}`;
  return `${answering}, and ${majorityOf(voters)} must: nothing is written, and nothing read but stale data`;
}

/** What a cluster bears as it is now. */
export function bearableNow(servers: readonly StatusRow[], engine: 'raft' | 'primary-backup'): string {
  const [newest] = byKnowledge(servers);
  if (newest === undefined) return 'no server answers';
  const running = votersNow(servers).length;
  if (engine === 'primary-backup') {
    return running === 2
      ? 'the primary and its backup have all data: one of them may fail'
      : 'only the primary has all data: it must not fail';
  }
  return bearableWith(running, newest.voters.length);
}
