import { readFileSync } from 'node:fs';
import { Option, type Command } from 'commander';
import { KvraftError, messageOf } from '../../base/errors.ts';
import { readConfig } from '../../server/config.ts';
import { findCredentials } from '../client/credentials.ts';
import { createProgress } from '../client/progress.ts';
import { findConfig } from '../client/servers.ts';
import { counted } from '../counted.ts';
import { addClusterOptions } from '../options.ts';
import { askSecret } from '../secret-input.ts';
import { endBy, onSignals, STOP_SIGNALS } from '../signals.ts';
import { endpointsOf } from './etcd/endpoints.ts';
import { EtcdClient, type EtcdConnection } from './etcd/etcd-client.ts';
import { EtcdCopy } from './etcd/etcd-copy.ts';
import { ImportNotes, type Note } from './etcd/import-notes.ts';
import type { KeyNames } from './key-names.ts';
import { isSameEtcd } from './etcd/landmarks.ts';
import { RENEW_MS } from './etcd/lease-copies.ts';
import type { OtherKeys } from './etcd/other-keys.ts';

interface ImportOptions {
  readonly to?: string;
  readonly prefix: string;
  readonly existing: 'keep' | 'replace';
  readonly deleteOthers?: boolean;
  readonly once?: true;
  readonly users: boolean;
  readonly etcdUser?: string;
  readonly etcdCa?: string;
  readonly etcdCert?: string;
  readonly etcdKey?: string;
  readonly config?: string;
  readonly ca?: string;
  readonly cert?: string;
  readonly key?: string;
}

/** The interval between progress reports. */
const REPORT_MS = 10_000;
/** After this time, report that an endpoint is not responding. */
const PATIENCE_MS = 1_500;

export function registerImport(program: Command): void {
  const parent = program
    .command('import')
    .summary('import from etcd')
    .description('import data from another store');
  addClusterOptions(parent.command('etcd'))
    .description('copy a running etcd, then keep copying its changes while its clients migrate')
    .argument('<endpoints>', 'etcd endpoints, such as host:2379,host:2379')
    .option('--to <host:port,…>', 'EtcdPorts of this cluster (default: from the configuration)')
    .option('--prefix <prefix>', 'copy only keys with this prefix', '')
    .addOption(
      new Option('--existing <what>', 'whether to keep or replace different values that kvraft already has')
        .choices(['keep', 'replace'])
        .default('keep'),
    )
    .option('--delete-others', 'delete keys that etcd does not have, within --prefix if given')
    .option('--once', 'copy the current data and exit')
    .option('--no-users', 'do not copy users and roles')
    .option('--etcd-user <name>', 'etcd user; the password is read from KVRAFT_ETCD_PASSWORD or prompted for')
    .option('--etcd-ca <file>', 'CA certificate for TLS connections to etcd')
    .option('--etcd-cert <file>', 'client certificate for etcd')
    .option('--etcd-key <file>', 'private key of the etcd client certificate')
    .addHelpText(
      'after',
      '\nWait for the message "following etcd", switch the clients to kvraft one at a\ntime, then stop the import with Ctrl-C.' +
        '\nUsers are copied without passwords. Set them with kvraft user password <name>.',
    )
    .action(async (endpoints: string, options: ImportOptions) => {
      const source = new EtcdClient(await etcdConnection(endpoints, options));
      const target = new EtcdClient(await kvraftConnection(options));
      try {
        const from = await refuseItself(source, target);
        const notes = new ImportNotes(target, from, Buffer.from(options.prefix).toString('latin1'));
        await copyUntilStopped({ source, target, notes }, options);
      } finally {
        source.close();
        target.close();
      }
    });
}

/** Fails if the source and the target are the same cluster. Returns the source's cluster ID. */
async function refuseItself(source: EtcdClient, target: EtcdClient): Promise<number> {
  const from = await clusterAt(source);
  const to = await clusterAt(target);
  if (from !== to || from === 0) return from;
  const message = `${source.endpoint} and ${target.endpoint} are the same cluster: pass the etcd endpoints as the argument, and kvraft's with --to`;
  throw new KvraftError('INVALID_ARGUMENT', message);
}

/** Returns the cluster ID, or 0 if the cluster has none yet. */
async function clusterAt(client: EtcdClient): Promise<number> {
  const reportTimer = setTimeout(
    () => console.error(`${client.endpoint} is not responding: retrying${because(client.fault)}`),
    PATIENCE_MS,
  );
  try {
    const { header } = await client.ask('etcdserverpb.Maintenance', 'Status', {});
    return header?.cluster_id ?? 0;
  } finally {
    clearTimeout(reportTimer);
  }
}

const because = (fault: string | null): string => (fault === null ? '' : ` (${fault})`);

interface Ends {
  readonly source: EtcdClient;
  readonly target: EtcdClient;
  readonly notes: ImportNotes;
}

async function copyUntilStopped(ends: Ends, options: ImportOptions): Promise<void> {
  const interrupted = new AbortController();
  const stopListening = onSignals(STOP_SIGNALS, (signal) => {
    stopListening();
    interrupted.abort(signal);
  });
  try {
    await copy(ends, options, interrupted.signal);
  } catch (error) {
    if (!interrupted.signal.aborted) throw error;
    console.error('interrupted before everything was copied: run the import again');
    endBy(interrupted.signal.reason as NodeJS.Signals);
  } finally {
    stopListening();
  }
}

async function copy(
  { source, target, notes }: Ends,
  { prefix, existing, deleteOthers: deletesOthers = false, once, users: wantsUsers }: ImportOptions,
  signal: AbortSignal,
): Promise<void> {
  const keys = Buffer.from(prefix).toString('latin1');
  const before = await noteBefore(source, notes);
  const copy = new EtcdCopy(source, target, { prefix: keys, existing, deletesOthers, before });
  const { counts, leases } = copy;
  let isOver = false;
  // Keep the leases alive while the keys are being copied.
  const renewing = (async () => {
    while (!isOver) {
      await leases.renew();
      await new Promise((resolve) => setTimeout(resolve, RENEW_MS));
    }
  })();
  renewing.catch(() => undefined);
  const progress = createProgress('copying', 'keys');
  try {
    // Do not overwrite the progress record of an earlier import, which has more information.
    const begin = (): Promise<void> => (before === null ? notes.write(copy.note) : Promise.resolve());
    await copy.copyAll(signal, begin, () =>
      progress.update(counts.copied + counts.kept, Math.max(copy.total, counts.copied + counts.kept)),
    );
    progress.end();
    const same = counts.same === 0 ? '' : `; ${counted(counts.same, 'key')} already had the same value`;
    const kept = counts.kept === 0 ? '' : `; ${counted(counts.kept, 'key')} kept a different existing value`;
    console.error(
      `copied ${counted(counts.copied, 'key')} and ${counted(leases.count, 'lease')}${same}${kept}`,
    );
    reportKept(copy);
    reportDeleted(copy.deletedHere, existing);
    reportOthers(copy.others, deletesOthers);
    await notes.write(copy.note);
    if (notes.refusal !== null)
      console.error(
        `cannot record the import's progress, so a later import will restore keys that are deleted in kvraft: ${notes.refusal}`,
      );
    if (wantsUsers) reportAccess(await copyAccess(source, target));
    if (once) return;
    console.error('following etcd: switch its clients to kvraft one at a time, then press Ctrl-C');
    // From here on, count changes instead of keys.
    Object.assign(counts, { copied: 0, kept: 0 });
    const reportTimer = setInterval(() => {
      reportChanges(copy);
      // A failed progress write is retried at the next interval.
      notes.write(copy.note).catch(() => undefined);
    }, REPORT_MS);
    try {
      await Promise.race([copy.follow(signal), renewing]);
    } finally {
      clearInterval(reportTimer);
      reportChanges(copy);
    }
    await notes.write(copy.note);
  } finally {
    isOver = true;
    leases.close();
    progress.end();
  }
}

/** Returns the progress record of the most advanced earlier import from this etcd. */
async function noteBefore(source: EtcdClient, notes: ImportNotes): Promise<Note | null> {
  const earlier = (await notes.read()).filter(({ landmarks }) => landmarks.length > 0);
  for (const note of earlier) if (await isSameEtcd(source, note.revision, note.landmarks)) return note;
  if (earlier.length > 0)
    console.error('this etcd does not match the one from the previous import: copying all missing keys');
  return null;
}

function reportKept({ kept, isCompacted }: EtcdCopy): void {
  if (kept.count === 0) return;
  console.error(
    `not copied, now or later: ${kept.text}; use --existing replace to overwrite these keys with etcd's values`,
  );
  if (isCompacted)
    console.error(
      'etcd has compacted its history since the previous import: some of these keys may just be out of date in kvraft',
    );
}

function reportDeleted(names: KeyNames, existing: ImportOptions['existing']): void {
  if (names.count === 0) return;
  const keys = counted(names.count, 'key');
  console.error(
    existing === 'replace'
      ? `restored ${keys} deleted in kvraft since the previous import: ${names.text}`
      : `skipped ${keys} deleted in kvraft since the previous import: ${names.text}; use --existing replace to restore them`,
  );
}

function reportOthers({ names }: OtherKeys, areDeleted: boolean): void {
  if (names.count === 0) return;
  console.error(
    areDeleted
      ? `deleted ${counted(names.count, 'key')} that etcd does not have: ${names.text}`
      : `etcd does not have ${counted(names.count, 'key')} of this cluster: ${names.text}\n` +
          'If they were deleted in etcd after an earlier import, use --delete-others to delete them in kvraft too',
  );
}

function reportChanges({ counts, lastChangeMs }: EtcdCopy): void {
  const quietS = Math.round((Date.now() - lastChangeMs) / 1_000);
  const last = lastChangeMs === 0 ? 'no change in etcd yet' : `last change in etcd ${quietS} s ago`;
  const kept =
    counts.kept === 0
      ? ''
      : `, ${counted(counts.kept, 'change')} skipped because kvraft had a different value`;
  console.error(`${counted(counts.copied, 'change')} copied, ${last}${kept}`);
}

function reportAccess({ users, roles, kept }: Awaited<ReturnType<typeof copyAccess>>): void {
  if (users.length + roles.length === 0) return;
  const known = kept.length === 0 ? '' : `; these already existed: ${kept.join(', ')}`;
  console.error(
    `copied ${counted(users.length, 'user')} without passwords, and ${counted(roles.length, 'role')}${known}`,
  );
}

async function etcdConnection(endpoints: string, options: ImportOptions): Promise<EtcdConnection> {
  const { etcdUser: name, etcdCa: ca, etcdCert: cert, etcdKey: key } = options;
  const password = process.env['KVRAFT_ETCD_PASSWORD'];
  const hasTls = ca !== undefined || cert !== undefined;
  return {
    endpoints: endpointsOf(endpoints, hasTls),
    tls: tlsFiles({ ca, cert, key }),
    login:
      name === undefined
        ? null
        : { name, password: password ?? (await askSecret(`etcd password for ${name}: `)) },
  };
}

async function kvraftConnection(options: ImportOptions): Promise<EtcdConnection> {
  const { to, ca, cert, key } = options;
  const file = findConfig(options, process.env);
  const config = file === null ? null : readConfig(file, { environment: process.env });
  const hasTls = config?.tls != null || ca !== undefined;
  const ports = (config?.servers ?? []).flatMap(({ hostname, listeners }) =>
    listeners.filter(({ protocol }) => protocol === 'etcd').map(({ port }) => `${hostname}:${port}`),
  );
  if (to === undefined && ports.length === 0) {
    const message =
      'no server has an EtcdPort: add one to the configuration, or specify it with --to host:port';
    throw new KvraftError('INVALID_CONFIG', message);
  }
  const endpoints = endpointsOf(to ?? ports.join(','), hasTls);
  const servers = endpoints.map((endpoint) => endpoint.replace(/^https?:\/\//, ''));
  const credentials = await findCredentials(servers, process.env);
  return {
    endpoints,
    tls: tlsFiles({ ca: ca ?? config?.tls?.ca, cert, key }),
    login:
      credentials === null || 'token' in credentials
        ? credentials
        : { name: credentials.user, password: credentials.password },
  };
}

const tlsFiles = (files: Readonly<Record<string, string | undefined>>): EtcdConnection['tls'] =>
  Object.fromEntries(
    Object.entries(files).flatMap(([name, file]) => (file === undefined ? [] : [[name, readFileSync(file)]])),
  );

/** The users and roles found in etcd. `kept` lists those that already existed in kvraft. */
interface CopiedAccess {
  readonly users: readonly string[];
  readonly roles: readonly string[];
  readonly kept: readonly string[];
}

/** Copies users, roles and permissions. etcd does not reveal passwords, so users are created without one. */
async function copyAccess(source: EtcdClient, target: EtcdClient): Promise<CopiedAccess> {
  const auth = 'etcdserverpb.Auth';
  const { roles } = await source.ask(auth, 'RoleList', {});
  const { users } = await source.ask(auth, 'UserList', {});
  const kept: string[] = [];
  const isNew = async (name: string, add: Promise<unknown>): Promise<boolean> => {
    try {
      await add;
      return true;
    } catch (error) {
      if (!messageOf(error).includes('already exists')) throw error;
      kept.push(name);
      return false;
    }
  };
  for (const name of roles) {
    if (!(await isNew(`role ${name}`, target.ask(auth, 'RoleAdd', { name })))) continue;
    const { perm } = await source.ask(auth, 'RoleGet', { role: name });
    // The root role has full access in both systems and needs no grants.
    if (name !== 'root')
      for (const each of perm) await target.ask(auth, 'RoleGrantPermission', { name, perm: each });
  }
  for (const name of users) {
    const options = { no_password: true };
    if (!(await isNew(`user ${name}`, target.ask(auth, 'UserAdd', { name, options })))) continue;
    const own = await source.ask(auth, 'UserGet', { name });
    for (const role of own.roles) await target.ask(auth, 'UserGrantRole', { user: name, role });
  }
  return { users, roles, kept };
}
