import { singleServerThreads, type SystemName } from '../load/job.ts';
import { loadRow } from './load-rows.ts';
import type { Row } from './row.ts';
import type { Goal } from './sample.ts';

/** The main thread's CPU budget per request, in microseconds, when client threads handle 1,000 sockets. */
const SERVING_US_MAX = { write: 5, read: 3 } as const;

const servingGoal = (bound: number): Goal => ({
  ...{ text: `main thread ≤ ${bound} µs with 2 client threads`, sense: '≤', bound },
  of: (round) => round['alone-2']?.values['mainThreadCpuUs'] ?? null,
});

/**
 * Measures how much client threads offload the main thread. Uses one server, to leave them a core on a small machine.
 */
export const threadRows: readonly Row[] = (['write', 'read'] as const).flatMap((work) =>
  [50, 1000].map((connections) => ({
    ...loadRow(
      `threads-${work}-${connections}`,
      `${work}, ${connections} connections, one server with 0, 1 and 2 client threads`,
      Object.keys(singleServerThreads) as SystemName[],
      { work, connections, depth: 1 },
      connections === 1000 ? [servingGoal(SERVING_US_MAX[work])] : [],
    ),
    group: 'long' as const,
  })),
);
