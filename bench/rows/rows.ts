import { memoryRow, restartRow } from './big-rows.ts';
import { callRows } from './call-rows.ts';
import { cloudRows } from './cloud-rows.ts';
import { coldReadsRow } from './cold-reads-row.ts';
import { curveRows } from './curve-rows.ts';
import { enduranceRow } from './endurance-row.ts';
import { etcdApiRows } from './etcd-api-rows.ts';
import { faultRows } from './fault-rows.ts';
import { firstStartRows } from './first-start-rows.ts';
import { generatorRows } from './generator-rows.ts';
import { killRow } from './kill-row.ts';
import { followersRow, loadRows, sizeRows } from './load-rows.ts';
import { backlogRow, queueRow } from './queue-rows.ts';
import { redisRows } from './redis-rows.ts';
import { restRow } from './rest-row.ts';
import type { Row } from './row.ts';
import { scaleRows } from './scale-rows.ts';
import { singleRows } from './single-rows.ts';
import { startRows } from './start-rows.ts';
import { storeRows } from './store-rows.ts';
import { threadRows } from './thread-rows.ts';

/** The rows of Redis and etcd clients on a cluster. */
export const clientRows: readonly Row[] = [...redisRows, queueRow, ...etcdApiRows, coldReadsRow].map(
  (row) => ({
    ...row,
    comparesVariants: true,
  }),
);

/** All rows, in report order. The memory row must run before the restart row. */
export const allRows: readonly Row[] = [
  ...loadRows,
  followersRow,
  ...threadRows,
  ...callRows,
  ...singleRows,
  ...firstStartRows,
  ...clientRows,
  ...cloudRows,
  killRow,
  ...faultRows,
  restRow,
  memoryRow,
  restartRow,
  ...scaleRows,
  enduranceRow,
  ...generatorRows,
  ...curveRows,
  ...sizeRows,
  ...startRows,
  backlogRow,
  ...storeRows,
];

export interface Choice {
  /** Row IDs or ID prefixes. If empty, all rows of the selected groups run. */
  readonly only: readonly string[];
  /** Selects `clientRows` instead of the groups. */
  readonly clients: boolean;
  readonly curves: boolean;
  readonly long: boolean;
}

/** Selects rows. Throws if an entry of `only` matches no row. */
export function chooseRows(rows: readonly Row[], { only, clients, curves, long }: Choice): Row[] {
  const unknown = only.find((word) => !rows.some(({ id }) => id.startsWith(word)));
  if (unknown !== undefined)
    throw new Error(`unknown row: ${unknown}; rows: ${rows.map(({ id }) => id).join(', ')}`);
  return rows.filter(({ id, group }) => {
    if (only.length > 0)
      return only.some((word) => (rows.some((row) => row.id === word) ? id === word : id.startsWith(word)));
    if (clients) return clientRows.some((row) => row.id === id);
    return group === 'goals' || (group === 'curves' && curves) || (group === 'long' && long);
  });
}
