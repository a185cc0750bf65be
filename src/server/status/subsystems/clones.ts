/** Members that run on a copy of a data directory. */
import { describeProcess, type RefusedClone } from '../../../replication/net/clone-check.ts';
import { VIEW_SERVER_IDS_FROM } from '../../../replication/replica/members/view-server-ids.ts';
import { groupBy, membersOf } from '../facts.ts';
import { all, type Fields, type Problems } from '../subsystem.ts';

export interface CloneFields {
  /** The clones of other members that this server refuses. */
  readonly clones: readonly RefusedClone[];
}

export const fields: Fields<CloneFields> = {
  clones: { read: ({ transport }) => transport.refusedClones, othersSee: all },
};

/** `name` is, for example, `server 1`. */
export const stepForClone = (name: string): string =>
  `stop the clone, and keep the original running; only if the original is lost, run \`kvraft ${name} --rebuild\` at its address. A copy of a redis-server joins as a new server once you move its directory kvraft away`;

export const problems = {
  'clone-running': {
    severity: 'warning',
    rank: 170,
    meaning: 'The cluster refuses a second process with the identity of a member.',
    find: (facts) => {
      const refused = membersOf(facts).flatMap(({ row }) => (row.up ? row.clones : []));
      return groupBy(refused, ({ id }) => [String(id)]).map(([key, clones]) => {
        const id = Number(key);
        const isServer = id < VIEW_SERVER_IDS_FROM;
        const name = isServer ? `server ${id}` : `monitor ${id - VIEW_SERVER_IDS_FROM}`;
        const [original = 'not connected'] = clones.flatMap((clone) =>
          clone.original ? describeProcess(clone.original) : [],
        );
        const processes = [...new Set(clones.map(describeProcess))].join(', ');
        return {
          servers: isServer ? [id] : [],
          summary: `the cluster refuses a clone of ${name}: ${processes}; the original is ${original}`,
          nextStep: `${stepForClone(name)}; this message stays for five seconds`,
        };
      });
    },
  },
  'monitor-excluded': {
    severity: 'warning',
    rank: 180,
    meaning: 'A monitor does not vote, because its data is stale, diverged or cloned.',
    find: ({ monitors }) =>
      monitors.flatMap((row) => {
        if (!row.up || row.verdict === undefined) return [];
        const name = `monitor ${row.id}`;
        const { kind, reason } = row.verdict;
        const step =
          kind === 'stale'
            ? 'start the monitors that are down: it rebuilds itself once the others have a quorum'
            : `restart it with \`kvraft ${name} --rebuild\``;
        return {
          servers: [],
          summary: `${name} does not vote: ${reason}`,
          nextStep: kind === 'cloned' ? stepForClone(name) : step,
        };
      }),
  },
} satisfies Problems<CloneFields>;
