/** Programs of others that tests run beside kvraft. */
import { existsSync, realpathSync } from 'node:fs';
import { homedir } from 'node:os';
import { delimiter, join } from 'node:path';

/** What `test/programs/install.mjs` gets. */
export const programNames = [
  ...['etcd', 'etcdctl'],
  ...['kube-apiserver', 'kube-controller-manager', 'kubectl'],
  ...['patroni', 'patronictl', 'postgres', 'initdb', 'pg_ctl', 'psql'],
  ...['chromium', 'nginx'],
] as const;

export type ProgramName = (typeof programNames)[number];

const folders = [
  join(process.env['XDG_CACHE_HOME'] || join(homedir(), '.cache'), 'kvraft', 'programs', 'bin'),
  ...(process.env['PATH'] ?? '').split(delimiter),
];

const find = (name: ProgramName): string | undefined =>
  folders.map((folder) => join(folder, name)).find(existsSync);

/**
 * Why a test that runs these programs is skipped, or false: it runs. Where changes are decided on (`CI=true`) no test is skipped, and one
 * that lacks a program fails.
 */
export function whyWithout(...names: readonly ProgramName[]): string | false {
  const missing = names.filter((name) => find(name) === undefined);
  if (missing.length === 0 || process.env['CI'] === 'true') return false;
  return `needs ${missing.join(', ')}: node test/programs/install.mjs ${missing.join(' ')} gets it`;
}

/** The file of a program, without links: others of its package may stand beside it. */
export function programFile(name: ProgramName): string {
  const file = find(name);
  if (file === undefined)
    throw new Error(`${name} is missing: node test/programs/install.mjs ${name} gets it`);
  return realpathSync(file);
}
