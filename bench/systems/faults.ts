/** Lasting faults, which are injected in the same way into every system. */
import { execFileSync } from 'node:child_process';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { Authority } from '#test/support/common/tls/authority.js';
import { SlowDisk } from '#test/support/slow-disk.js';
import { throttle } from '#test/support/throttle.js';
import { outputOf, type ServerProcess } from './server-process.ts';
import type { System } from './system.ts';

/** Resolves when the fault begins. The result ends a fault that would outlast the system. */
type Inject = (leader: ServerProcess) => Promise<Disposable | void>;

/** Prepares a system that has not started yet. */
export type Fault = (system: System) => Promise<Inject>;

export const killedLeader: Fault = async () => async (leader) => void process.kill(leader.pid, 'SIGKILL');

export const throttledLeader: Fault = async () => async (leader) => throttle(leader.pid);

/** Slows down the disks of all servers and monitors, at the same moment as the other fault, if there is one. */
export const slowDisks =
  (syncMs: number, other?: Fault): Fault =>
  async (system) => {
    const disk = new SlowDisk(system.folder);
    for (const each of system.processes) each.launcher = disk.launcher;
    const injectOther = await other?.(system);
    return async (leader) => {
      disk.delay(syncMs);
      return injectOther?.(leader);
    };
  };

/** Each process gets a group of its own, by which the packet filter recognizes its sockets. */
const FIRST_GROUP = 50_000;
const TABLE = 'inet kvraft_bench';

/** The benchmark never changes the packet filter of a machine that is on a network. */
export const cannotDropPackets = (): string | false =>
  Object.keys(networkInterfaces()).join() === 'lo' && outputOf('nft', 'list', 'tables') !== null
    ? false
    : 'needs root, nft and a network namespace of its own';

export const lostLargePackets: Fault = async ({ processes }) => {
  const groupOf = (each: ServerProcess): number => FIRST_GROUP + processes.indexOf(each);
  for (const each of processes) each.launcher = ['setpriv', `--regid=${groupOf(each)}`, '--clear-groups'];
  return async (leader) => {
    // A closed socket has no group but keeps sending, so the rule names the groups that are spared.
    const spared = [process.getgid?.(), ...processes.filter((each) => each !== leader).map(groupOf)];
    // The packets are dropped on arrival, because the sender would notice a drop on its own side.
    const rules = `table ${TABLE} {
      chain sent { type filter hook output priority 0; meta skgid { ${spared.join()} } accept; meta length > 1400 meta mark set 1; }
      chain received { type filter hook input priority 0; meta mark 1 drop; }
    }`;
    execFileSync('nft', [rules]);
    return { [Symbol.dispose]: () => void execFileSync('nft', [`delete table ${TABLE}`]) };
  };
};

/** Long enough for a server to load its new certificate. */
const LAST_SECONDS = 3;

/** For kvraft only. Its servers use TLS with each other, and also accept the benchmark's plaintext connections. */
export const expiredCertificate: Fault = async ({ folder, processes }) => {
  const authority = await Authority.create(join(folder, 'tls'));
  const hosts = ['127.0.0.1'];
  const nameOf = (each: ServerProcess): string => `process-${processes.indexOf(each)}`;
  for (const each of processes) {
    const tls = { mode: 'prefer', ...(await authority.issue(nameOf(each), { hosts })) };
    each.launcher = [
      'env',
      ...Object.entries(tls).map(([name, text]) => `KVRAFT_TLS_${name.toUpperCase()}=${text}`),
    ];
  }
  return async (leader) => {
    const expiresAtMs = 1_000 * (Math.floor(Date.now() / 1_000) + LAST_SECONDS);
    await authority.issue(nameOf(leader), { hosts, expiresAtMs });
    await sleep(expiresAtMs - Date.now());
  };
};
