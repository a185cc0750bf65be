/** Collects the load and the refused clients of all servers. */
import type { NamedKey, Top } from '../../api/http/top.ts';
import { databaseOf, DATABASES_MAX, nameOffset } from '../../api/redis/request.ts';
import { askAll } from '../peers/admin-client.ts';
import type { LoadQuestion } from '../service/activity/activity.ts';
import { clientId } from '../service/activity/executed.ts';
import { LoadTotals, type LoadReport } from '../service/activity/load.ts';
import type { RefusedClient } from '../service/activity/refused-clients.ts';
import type { KvService } from '../service/kv-service.ts';

/** Each server reports this many rows of each list, so that a row with a moderate load on every server is not missed. */
export const TOP_ROWS_MAX = 500;

/** A server's response to the request `top`. */
export interface TopAnswer extends LoadReport {
  readonly refusals: readonly RefusedClient[];
}

export function answerTop({ activity, gate, store }: KvService, question: LoadQuestion): TopAnswer {
  const { user } = question;
  const refusals = gate.refusals.clients.recent.filter((row) => user === undefined || row.user === user);
  return { ...activity.load(question, store.reservedDatabases), refusals };
}

/** Splits a key of the store into a Redis database and the name there, if it is in one of the first `databases`. */
export function namedKey(key: string, databases = DATABASES_MAX): NamedKey {
  const database = databaseOf(key, databases);
  return database === null ? { key } : { key: key.slice(nameOffset(database)), database };
}

/** Keys have one character per byte. Those for which `isVisible` returns false are left out. */
export async function readTop(
  servers: readonly number[],
  ask: (server: number, message: object) => Promise<unknown>,
  question: LoadQuestion,
  isVisible: (prefix: string) => boolean,
  databases: number,
): Promise<Top> {
  const { seconds, sort, limit, user } = question;
  const message = { ask: 'top', seconds, sort, limit: TOP_ROWS_MAX, ...(user !== undefined && { user }) };
  const { responses, silent } = await askAll<TopAnswer>(servers, (id) => ask(id, message), 'refusals');
  const totals = new LoadTotals();
  for (const { answer } of responses) {
    const [keys = [], prefixes = []] = [answer.keys, answer.prefixes].map((rows) =>
      rows.filter(({ key }) => isVisible(key)),
    );
    totals.addReport({ ...answer, keys, prefixes });
  }
  const refusals = joinRefusals(responses.flatMap(({ answer }) => answer.refusals)).slice(0, limit);
  return mapKeys({ seconds, ...totals.report(sort, limit), refusals, silent }, (key) =>
    namedKey(key, databases),
  );
}

/** Replaces the `key` of every row that has one. */
export function mapKeys(top: Top, map: (key: string) => object): Top {
  const mapped = <Row extends Partial<NamedKey>>(rows: readonly Row[]): Row[] =>
    rows.map(({ key, ...row }) => ({ ...(key !== undefined && map(key)), ...row }) as Row);
  return { ...top, keys: mapped(top.keys), prefixes: mapped(top.prefixes), refusals: mapped(top.refusals) };
}

function joinRefusals(rows: readonly RefusedClient[]): RefusedClient[] {
  const joined = new Map<string, RefusedClient>();
  for (const row of rows.toSorted((a, b) => b.ageMs - a.ageMs)) {
    const id = `${row.reason}\n${clientId(row)}`;
    joined.set(id, { ...row, count: row.count + (joined.get(id)?.count ?? 0) });
  }
  return [...joined.values()].sort((a, b) => b.count - a.count);
}
