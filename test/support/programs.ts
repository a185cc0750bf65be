/** Locates the external programs that tests run. */
import { existsSync, realpathSync } from 'node:fs';
import { homedir } from 'node:os';
import { delimiter, join } from 'node:path';

/** The programs that `test/third-party/programs/install.mjs` installs. */
export const programNames = [
  ...['etcd', 'etcdctl', 'h2load'],
  ...['nutcracker', 'haproxy', 'promtool', 'prometheus', 'prometheus-redis-exporter'],
  ...['kube-apiserver', 'kube-controller-manager', 'kubectl', 'helm'],
  ...['kube-scheduler', 'kubelet', 'kube-proxy', 'coredns', 'containerd', 'cni', 'catatonit', 'iptables'],
  ...['patroni', 'patronictl', 'postgres', 'initdb', 'pg_ctl', 'psql'],
  ...['chromium', 'nginx', 'redis-server', 'valkey-server', 'kvrocks'],
  ...['redis-server-6', 'redis-server-8', 'redis.conf', 'valkey.conf', 'celery'],
  ...['go', 'go-redis'],
  ...['buildah', 'runc', 'docker-compose', 'debian-bookworm.tar'],
  ...['qemu-aarch64-static', 'node-arm64'],
  ...['weed', 'age', 'age-keygen'],
  ...['memcached', 'memccat', 'php', 'systemd-analyze', 'zsh', 'fish', 'gcc'],
] as const;

export type ProgramName = (typeof programNames)[number];

const folders = [
  join(process.env['XDG_CACHE_HOME'] || join(homedir(), '.cache'), 'kvraft', 'programs', 'bin'),
  ...(process.env['PATH'] ?? '').split(delimiter),
];

const find = (name: ProgramName): string | undefined =>
  folders.map((folder) => join(folder, name)).find(existsSync);

/**
 * The reason to skip a test that needs these programs, or false. With `CI=true` no test is skipped, so a
 * missing program fails the test.
 */
export function whyWithout(...names: readonly ProgramName[]): string | false {
  const missing = names.filter((name) => find(name) === undefined);
  if (missing.length === 0 || process.env['CI'] === 'true') return false;
  return `needs ${missing.join(', ')}: run node test/third-party/programs/install.mjs ${missing.join(' ')}`;
}

/** The real path of a program, so that other programs of its package can be found next to it. */
export function programFile(name: ProgramName): string {
  const file = find(name);
  if (file === undefined)
    throw new Error(`${name} is missing: run node test/third-party/programs/install.mjs ${name}`);
  return realpathSync(file);
}
