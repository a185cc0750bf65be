import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { until } from '../../support/processes.ts';
import { exchange } from './exchange.ts';
import { fieldsOf, shapeOf, valuesOf, type Interface } from './interface.ts';
import { auditLog, type Subject } from './subject.ts';

/** The fields that all lines of a log have, and those of the entries that earlier requests have caused. */
export const log: Interface<'server' | 'refusal' | 'audit' | 'audit-fields' | 'audit-actions'> = {
  name: 'log',
  users: 'log collectors',
  requests: () => ['server', 'audit', 'audit-fields', 'audit-actions'],
  open: (subject) => ({
    answer(name) {
      if (name === 'audit') return auditEntry(subject);
      if (name === 'audit-fields') return fieldsOf(auditEntries(subject));
      if (name === 'audit-actions') return valuesOf(auditEntries(subject), ['[].action', '[].protocol']);
      if (name === 'refusal') return refusalEntry(subject);
      // The first line may be truncated, and the last may be incomplete.
      const lines = (subject.cluster.logs.get(0) ?? '').match(/^\{.*\}$/gm) ?? [];
      const [first = {}, ...others] = lines.map((line) => JSON.parse(line) as object);
      const common = Object.entries(first).filter(([name]) => others.every((other) => name in other));
      return shapeOf(Object.fromEntries(common));
    },
  }),
};

const auditText = ({ cluster }: Subject): string => readFileSync(join(cluster.folder, auditLog.file), 'utf8');

const auditEntries = (subject: Subject): unknown[] =>
  (auditText(subject).match(/^.*\n/gm) ?? []).map((line): unknown => JSON.parse(line));

/** The fields of the line in which the leader reports a request that has exceeded a limit. */
async function refusalEntry(subject: Subject): Promise<unknown> {
  const { id } = subject.server('leader');
  const line = await until('the log has the refusal', async () => {
    return /^\{.*"limit":.*\}$/m.exec(subject.cluster.logs.get(id) ?? '')?.[0];
  });
  return shapeOf(JSON.parse(line));
}

/** Writes an audited key, and returns the line that the audit log has for the write. */
async function auditEntry(subject: Subject): Promise<object> {
  await exchange(subject.port('memcached'), 'set audited/key 0 0 1\r\na\r\n');
  const line = await until('the audit log has the write', async () => {
    return /^.*"audited\/key".*\n/m.exec(auditText(subject))?.[0];
  });
  const { time, ...entry } = JSON.parse(line) as { time: unknown };
  return { time: shapeOf(time), ...entry };
}
