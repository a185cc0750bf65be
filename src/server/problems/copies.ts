/** Rules about members that run on a copy of a data directory. */
import { describeProcess } from '../../replication/net/clone-check.ts';
import { VIEW_SERVER_IDS_FROM } from '../../replication/replica/members/view-server-ids.ts';
import { groupBy, membersOf, type Rule } from './facts.ts';

/** `name` is, for example, `server 1`. */
export const stepForClone = (name: string): string =>
  `stop the clone, and keep the original running; only if the original is lost, run \`kvraft ${name} --rebuild\` at its address`;

export const cloneRunning: Rule = (facts) => {
  const refused = membersOf(facts).flatMap(({ row }) => (row.up ? (row.clones ?? []) : []));
  return groupBy(refused, ({ id }) => [String(id)]).map(([key, clones]) => {
    const id = Number(key);
    const isServer = id < VIEW_SERVER_IDS_FROM;
    const name = isServer ? `server ${id}` : `monitor ${id - VIEW_SERVER_IDS_FROM}`;
    const [original = 'not connected'] = clones.flatMap((clone) =>
      clone.original ? describeProcess(clone.original) : [],
    );
    const processes = [...new Set(clones.map(describeProcess))].join(', ');
    return {
      severity: 'warning',
      servers: isServer ? [id] : [],
      summary: `the cluster refuses a clone of ${name}: ${processes}; the original is ${original}`,
      nextStep: `${stepForClone(name)}; this message stays for five seconds`,
    };
  });
};

export const monitorExcluded: Rule = ({ monitors }) =>
  monitors.flatMap((row) => {
    if (!row.up || row.verdict === undefined) return [];
    const name = `monitor ${row.id}`;
    const { kind, reason } = row.verdict;
    const step =
      kind === 'stale'
        ? 'start the monitors that are down: it rebuilds itself once the others have a quorum'
        : `restart it with \`kvraft ${name} --rebuild\``;
    return {
      severity: 'warning',
      servers: [],
      summary: `${name} does not vote: ${reason}`,
      nextStep: kind === 'cloned' ? stepForClone(name) : step,
    };
  });
