import { readFileSync } from 'node:fs';
import { Option, type Command } from 'commander';
import { KvraftError } from '../../base/errors.ts';
import { readConfig } from '../../server/config.ts';
import { findCredentials } from '../client/credentials.ts';
import { createProgress } from '../client/progress.ts';
import { findConfig } from '../client/servers.ts';
import { counted } from '../counted.ts';
import { addClusterOptions } from '../options.ts';
import { askSecret } from '../secret-input.ts';
import { endBy, onSignals, STOP_SIGNALS } from '../signals.ts';
import { copyAccess } from './copy-access.ts';
import { endpointsOf } from './endpoints.ts';
import { EtcdClient, type EtcdPlace } from './etcd-client.ts';
import { EtcdCopy } from './etcd-copy.ts';
import { ImportNotes, type Note } from './import-notes.ts';
import type { KeyNames } from './key-names.ts';
import { isSameEtcd } from './landmarks.ts';
import { RENEW_MS } from './lease-copies.ts';
import type { OtherKeys } from './other-keys.ts';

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

/** How often it is told how far the copy is. */
const TELL_MS = 10_000;
/** After this long, it is told who does not answer. */
const PATIENCE_MS = 1_500;

export function registerImport(program: Command): void {
  const parent = program.command('import').description('copy what another store holds');
  addClusterOptions(parent.command('etcd'))
    .description('copy a running etcd, and every change until its clients have moved')
    .argument('<endpoints>', 'its servers, as host:2379,host:2379')
    .option('--to <host:port,…>', 'EtcdPorts of this cluster (default: those of the configuration)')
    .option('--prefix <prefix>', 'only keys that begin so', '')
    .addOption(
      new Option('--existing <what>', 'of keys that have another value here')
        .choices(['keep', 'replace'])
        .default('keep'),
    )
    .option('--delete-others', 'delete keys here that etcd does not have; with --prefix, only such keys')
    .option('--once', 'copy what there is, and do not wait for changes')
    .option('--no-users', 'copy no users and roles')
    .option('--etcd-user <name>', 'a user of etcd; its password is in KVRAFT_ETCD_PASSWORD, or asked for')
    .option('--etcd-ca <file>', 'for an etcd that speaks TLS: the certificate of its CA')
    .option('--etcd-cert <file>', 'a certificate that it accepts')
    .option('--etcd-key <file>', 'its private key')
    .addHelpText(
      'after',
      '\nStart it, wait until it says that it follows, then let one client after the other use kvraft. Ctrl-C ends it.' +
        '\nUsers get no passwords: kvraft user password <name> sets one.',
    )
    .action(async (endpoints: string, options: ImportOptions) => {
      const source = new EtcdClient(await etcdPlace(endpoints, options));
      const target = new EtcdClient(await ownPlace(options));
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

/** Gives the id of the cluster that is copied. */
async function refuseItself(source: EtcdClient, target: EtcdClient): Promise<number> {
  const from = await clusterAt(source);
  const to = await clusterAt(target);
  if (from !== to || from === 0) return from;
  const message = `${source.endpoint} and ${target.endpoint} are the same store: name the etcd first, and this cluster with --to`;
  throw new KvraftError('INVALID_ARGUMENT', message);
}

/** The id of the cluster; 0: it has none yet. */
async function clusterAt(client: EtcdClient): Promise<number> {
  const telling = setTimeout(
    () => console.error(`${client.endpoint} does not answer yet: trying again${because(client.fault)}`),
    PATIENCE_MS,
  );
  try {
    const { header } = await client.ask('etcdserverpb.Maintenance', 'Status', {});
    return header?.cluster_id ?? 0;
  } finally {
    clearTimeout(telling);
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
    console.error('interrupted before everything was copied: start it again');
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
  // Leases must not end while the keys are being copied.
  const renewing = (async () => {
    while (!isOver) {
      await leases.renew();
      await new Promise((resolve) => setTimeout(resolve, RENEW_MS));
    }
  })();
  renewing.catch(() => undefined);
  const progress = createProgress('copying', 'keys');
  try {
    // An earlier note tells more.
    const begin = (): Promise<void> => (before === null ? notes.write(copy.note) : Promise.resolve());
    await copy.copyAll(signal, begin, () =>
      progress.update(counts.copied + counts.kept, Math.max(copy.total, counts.copied + counts.kept)),
    );
    progress.end();
    const same = counts.same === 0 ? '' : `; ${counted(counts.same, 'key')} had the same value here before`;
    const kept =
      counts.kept === 0 ? '' : `; ${counted(counts.kept, 'key')} had another value here, and kept it`;
    console.error(
      `copied ${counted(counts.copied, 'key')} and ${counted(leases.count, 'lease')}${same}${kept}`,
    );
    tellKept(copy);
    tellDeletedHere(copy.deletedHere, existing);
    tellOthers(copy.others, deletesOthers);
    await notes.write(copy.note);
    if (notes.refusal !== null)
      console.error(`a later import will bring back keys that are deleted here: ${notes.refusal}`);
    if (wantsUsers) tellAccess(await copyAccess(source, target));
    if (once) return;
    console.error('following etcd: let its clients use kvraft now, one after the other; Ctrl-C ends this');
    // From now on, changes are counted.
    Object.assign(counts, { copied: 0, kept: 0 });
    const telling = setInterval(() => {
      tellStanding(copy);
      // What cannot be noted now is noted the next time.
      notes.write(copy.note).catch(() => undefined);
    }, TELL_MS);
    try {
      await Promise.race([copy.follow(signal), renewing]);
    } finally {
      clearInterval(telling);
      tellStanding(copy);
    }
    await notes.write(copy.note);
  } finally {
    isOver = true;
    leases.close();
    progress.end();
  }
}

/** Of the import of this etcd that came furthest. */
async function noteBefore(source: EtcdClient, notes: ImportNotes): Promise<Note | null> {
  const earlier = (await notes.read()).filter(({ landmarks }) => landmarks.length > 0);
  for (const note of earlier) if (await isSameEtcd(source, note.revision, note.landmarks)) return note;
  if (earlier.length > 0)
    console.error(
      'this etcd has other keys than the one of the import before: all that are missing here are copied',
    );
  return null;
}

function tellKept({ kept, isCompacted }: EtcdCopy): void {
  if (kept.count === 0) return;
  console.error(
    `not copied, now or later: ${kept.text}; --existing replace gives such keys the values of etcd`,
  );
  if (isCompacted)
    console.error(
      'etcd has compacted its history since the import before: some of them may only be out of date here',
    );
}

function tellDeletedHere(names: KeyNames, existing: ImportOptions['existing']): void {
  if (names.count === 0) return;
  const keys = counted(names.count, 'key');
  console.error(
    existing === 'replace'
      ? `wrote ${keys} anew that had been deleted here since the import before: ${names.text}`
      : `left out ${keys} deleted here since the import before: ${names.text}; --existing replace writes such keys anew`,
  );
}

function tellOthers({ names }: OtherKeys, areDeleted: boolean): void {
  if (names.count === 0) return;
  console.error(
    areDeleted
      ? `deleted ${counted(names.count, 'key')} that etcd does not have: ${names.text}`
      : `etcd does not have ${counted(names.count, 'key')} of this cluster: ${names.text}\n` +
          'If it has deleted them since an earlier import, --delete-others deletes them here, too',
  );
}

function tellStanding({ counts, lastChangeMs }: EtcdCopy): void {
  const quietS = Math.round((Date.now() - lastChangeMs) / 1_000);
  const last = lastChangeMs === 0 ? 'no change at etcd yet' : `last change at etcd ${quietS} s ago`;
  const kept =
    counts.kept === 0 ? '' : `, ${counted(counts.kept, 'change')} left out, as kvraft had another value`;
  console.error(`${counted(counts.copied, 'change')} copied, ${last}${kept}`);
}

function tellAccess({ users, roles, kept }: Awaited<ReturnType<typeof copyAccess>>): void {
  if (users.length + roles.length === 0) return;
  const known = kept.length === 0 ? '' : `; these were there already: ${kept.join(', ')}`;
  console.error(
    `copied ${counted(users.length, 'user')} without passwords, and ${counted(roles.length, 'role')}${known}`,
  );
}

async function etcdPlace(endpoints: string, options: ImportOptions): Promise<EtcdPlace> {
  const { etcdUser: name, etcdCa: ca, etcdCert: cert, etcdKey: key } = options;
  const password = process.env['KVRAFT_ETCD_PASSWORD'];
  const hasTls = ca !== undefined || cert !== undefined;
  return {
    endpoints: endpointsOf(endpoints, hasTls),
    tls: tlsFiles({ ca, cert, key }),
    login:
      name === undefined
        ? null
        : { name, password: password ?? (await askSecret(`Password of ${name} at etcd: `)) },
  };
}

async function ownPlace(options: ImportOptions): Promise<EtcdPlace> {
  const { to, ca, cert, key } = options;
  const file = findConfig(options, process.env);
  const config = file === null ? null : readConfig(file, { environment: process.env });
  const hasTls = config?.tls != null || ca !== undefined;
  const ports = (config?.servers ?? []).flatMap(({ hostname, listeners }) =>
    listeners.filter(({ protocol }) => protocol === 'etcd').map(({ port }) => `${hostname}:${port}`),
  );
  if (to === undefined && ports.length === 0) {
    const message =
      'no server has an EtcdPort: give them one in the configuration, or name it with --to host:port';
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

const tlsFiles = (files: Readonly<Record<string, string | undefined>>): EtcdPlace['tls'] =>
  Object.fromEntries(
    Object.entries(files).flatMap(([name, file]) => (file === undefined ? [] : [[name, readFileSync(file)]])),
  );
