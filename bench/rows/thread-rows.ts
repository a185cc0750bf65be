import { threadsOfAlone, type SystemName } from '../load/job.ts';
import { loadRow } from './load-rows.ts';
import type { Row } from './row.ts';
import type { Goal } from './sample.ts';

/** What a request may take of the serving thread where others hold a thousand sockets, microseconds. */
const SERVING_US_MAX = { write: 5, read: 3 } as const;

const servingGoal = (bound: number): Goal => ({
  ...{ text: `serving thread ≤ ${bound} µs beside 2 threads for clients`, sense: '≤', bound },
  of: (round) => round['alone-2']?.values['mainThreadCpuUs'] ?? null,
});

/** What threads for clients take off the serving thread. One server alone, so that they find a core even on a small machine. */
export const threadRows: readonly Row[] = (['write', 'read'] as const).flatMap((work) =>
  [50, 1000].map((connections) =>
    loadRow(
      `threads-${work}-${connections}`,
      `${work}, ${connections} connections, one server with 0, 1 and 2 threads for clients`,
      Object.keys(threadsOfAlone) as SystemName[],
      { work, connections, depth: 1 },
      connections === 1000 ? [servingGoal(SERVING_US_MAX[work])] : [],
    ),
  ),
);
