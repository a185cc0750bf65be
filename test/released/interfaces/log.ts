import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { until } from '../../support/processes.ts';
import { exchange } from './exchange.ts';
import { fieldsOf, shapeOf, type Interface } from './interface.ts';
import { auditLog, type Subject } from './subject.ts';

/** The fields that all lines of a log have, and those of the audit entries that the earlier interfaces caused. */
export const log: Interface<'server' | 'audit' | 'audit-fields'> = {
  name: 'log',
  users: 'log collectors',
  requests: () => ['server', 'audit', 'audit-fields'],
  open: (subject) => ({
    answer(name) {
      if (name === 'audit') return auditEntry(subject);
      if (name === 'audit-fields')
        return fieldsOf(
          auditText(subject)
            .match(/^.*\n/gm)
            ?.map((line): unknown => JSON.parse(line)),
        );
      // The first line may be truncated, and the last may be incomplete.
      const lines = (subject.cluster.logs.get(0) ?? '').match(/^\{.*\}$/gm) ?? [];
      const [first = {}, ...others] = lines.map((line) => JSON.parse(line) as object);
      const common = Object.entries(first).filter(([name]) => others.every((other) => name in other));
      return shapeOf(Object.fromEntries(common));
    },
  }),
};

const auditText = ({ cluster }: Subject): string => readFileSync(join(cluster.folder, auditLog.file), 'utf8');

/** Writes an audited key, and returns the line that the audit log has for the write. */
async function auditEntry(subject: Subject): Promise<object> {
  await exchange(subject.port('memcached'), 'set audited/key 0 0 1\r\na\r\n');
  const line = await until('the audit log has the write', async () => {
    return /^.*"audited\/key".*\n/m.exec(auditText(subject))?.[0];
  });
  const { time, ...entry } = JSON.parse(line) as { time: unknown };
  return { time: shapeOf(time), ...entry };
}
