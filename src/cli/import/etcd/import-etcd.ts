/** `kvraft import etcd`: the steps of an import, and what it reports. */
import { Option, type Command } from 'commander';
import { KvraftError } from '../../../common/errors.ts';
import { limits } from '../../../common/limits.ts';
import { addConnectionOptions } from '../../client/one-shot-session.ts';
import { createProgress } from '../../client/progress.ts';
import { counted } from '../../../base/counted.ts';
import type { KeyNames } from '../key-names.ts';
import { untilStopped } from '../../migration/until-stopped.ts';
import { accessForKvraft, readAccess, writeAccess } from './access-copy.ts';
import { because, clientsOf, refuseItself, warnIfOpen, type Ends, type Identity } from './connections.ts';
import { unlessRefused, type EtcdClient } from './etcd-client.ts';
import { EtcdCopy } from './etcd-copy.ts';
import { Follower } from './follower.ts';
import { ImportNotes, type Note } from './import-notes.ts';
import { isSameEtcd } from './landmarks.ts';
import { etcdOptions, type ConnectionOptions } from '../../migration/etcd-options.ts';
import type { OtherKeys } from './other-keys.ts';

interface ImportOptions extends ConnectionOptions {
  readonly to?: string;
  readonly prefix: string;
  readonly existing: 'keep' | 'replace';
  readonly deleteOthers?: boolean;
  readonly once?: true;
  readonly users: boolean;
}

/** The interval between progress reports. */
const REPORT_MS = 10_000;
/** etcd is reported as quiet only if it confirmed that this recently. */
const CONFIRMED_MS_MAX = 3_000;

export function registerImportEtcd(parent: Command): void {
  const command = addConnectionOptions(parent.command('etcd'))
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
    .addHelpText(
      'after',
      '\nWait for the message "following etcd", switch the clients to kvraft one at a\ntime, then stop the import with Ctrl-C.' +
        '\nUsers are copied without passwords. Set them with kvraft user password <name>,\nthen run kvraft auth on. Until then, all clients can read and write the copy.',
    )
    .action(async (endpoints: string, options: ImportOptions) => {
      const { etcd, kvraft, close } = await clientsOf(
        endpoints,
        { flag: '--to', endpoints: options.to },
        options,
      );
      const identity = await refuseItself(etcd, kvraft, '--to');
      const run = (signal: AbortSignal): Promise<void> =>
        importEtcd({ source: etcd, target: kvraft }, identity, options, signal);
      await untilStopped({ run, close, advice: 'run the import again' });
    });
  for (const option of etcdOptions()) command.addOption(option);
}

async function importEtcd(
  ends: Ends,
  etcd: Identity,
  options: ImportOptions,
  signal: AbortSignal,
): Promise<void> {
  const { source, target } = ends;
  const { existing, deleteOthers: deletesOthers = false } = options;
  const prefix = Buffer.from(options.prefix).toString('latin1');
  const follows = options.once !== true;
  await warnIfOpen(
    ends,
    'etcd',
    'this cluster',
    'set the passwords with kvraft user password <name>, then run kvraft auth on',
  );
  const notes = new ImportNotes(target, etcd.clusterId, prefix);
  const before = await noteBefore(source, notes);
  const copy = new EtcdCopy(ends, { prefix, existing, deletesOthers, before, follows });
  const { counts, leases } = copy;
  // The leases must stay alive while the keys are being copied. Only a failure while following is fatal, because
  // a user who imports one prefix may lack permission to list them.
  const renewing = leases.run();
  renewing.catch(() => undefined);
  const progress = createProgress('copying', 'keys');
  try {
    // Do not overwrite the progress record of an earlier import, which has more information.
    const begin = (): Promise<void> => (before === null ? notes.write(copy.note) : Promise.resolve());
    await copy.copyAll(signal, begin, () =>
      progress.update(counts.copied + counts.kept, Math.max(copy.total, counts.copied + counts.kept)),
    );
  } finally {
    progress.end();
  }
  await unlessRefused(leases.copyAll());
  await copy.restoreExpired();
  reportCopy(copy, options);
  await notes.write(copy.note);
  if (notes.refusal !== null)
    console.error(
      `cannot record the import's progress, so a later import will restore keys that are deleted in kvraft: ${notes.refusal}`,
    );
  if (options.users) await copyAccess(ends);
  if (follows) {
    if (copy.tooLarge.count > 0) console.error(tooLargeText(copy));
    await follow(
      new Follower(source, etcd.version, prefix, copy),
      { ...ends, copy, notes, renewing },
      signal,
    );
  }
  if (copy.tooLarge.count > 0) throw new KvraftError('INVALID_ARGUMENT', tooLargeText(copy));
}

interface Running extends Ends {
  readonly copy: EtcdCopy;
  readonly notes: ImportNotes;
  readonly renewing: Promise<unknown>;
}

/** Copies changes until the signal, and then until etcd has confirmed that none is left. */
async function follow(follower: Follower, running: Running, signal: AbortSignal): Promise<void> {
  const { copy, notes, renewing } = running;
  console.error('following etcd: switch its clients to kvraft one at a time, then press Ctrl-C');
  // From here on, count changes instead of keys.
  Object.assign(copy.counts, { copied: 0, kept: 0 });
  const reportTimer = setInterval(() => {
    reportChanges(running, follower, performance.now() - follower.confirmedMs <= CONFIRMED_MS_MAX);
    // A failed progress write is retried at the next interval.
    notes.write(copy.note).catch(() => undefined);
  }, REPORT_MS);
  let isCaughtUp = false;
  try {
    await Promise.race([follower.runUntil(signal), renewing]);
    isCaughtUp = true;
  } finally {
    clearInterval(reportTimer);
    reportChanges(running, follower, isCaughtUp);
  }
  await notes.write(copy.note);
}

/** Returns the progress record of the most advanced earlier import from this etcd. */
async function noteBefore(source: EtcdClient, notes: ImportNotes): Promise<Note | null> {
  const earlier = (await notes.read()).filter(({ landmarks }) => landmarks.length > 0);
  for (const note of earlier) if (await isSameEtcd(source, note.revision, note.landmarks)) return note;
  if (earlier.length > 0)
    console.error('this etcd does not match the one from the previous import: copying all missing keys');
  return null;
}

function reportCopy(copy: EtcdCopy, { existing, deleteOthers = false }: ImportOptions): void {
  const { counts, leases } = copy;
  const same = counts.same === 0 ? '' : `; ${counted(counts.same, 'key')} already had the same value`;
  const kept = counts.kept === 0 ? '' : `; ${counted(counts.kept, 'key')} kept a different existing value`;
  console.error(
    `copied ${counted(counts.copied, 'key')} and ${counted(leases.count, 'lease')}${same}${kept}`,
  );
  reportKept(copy);
  reportDeleted(copy.deletedHere, existing);
  reportOthers(copy.others, deleteOthers);
}

const tooLargeText = ({ tooLarge: { count, text }, requestBytesMax }: EtcdCopy): string =>
  `could not copy ${counted(count, 'key')} over ${limits.keyBytesCeiling} bytes or with a value over ${requestBytesMax} bytes (etcdRequestBytesMax): ${text}`;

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

/** The user stops the import when etcd is quiet, so a silent server must never look like a quiet one. */
function reportChanges({ source, target, copy }: Running, follower: Follower, isConfirmed: boolean): void {
  const { counts } = copy;
  const secondsSince = (ms: number): number => Math.round((performance.now() - ms) / 1_000);
  const state = !isConfirmed
    ? `NOT in sync with etcd for ${secondsSince(follower.confirmedMs)} s${because(source.fault)}${because(target.fault)}`
    : follower.lastChangeMs === null
      ? 'no change in etcd yet'
      : `last change in etcd ${secondsSince(follower.lastChangeMs)} s ago`;
  const kept =
    counts.kept === 0
      ? ''
      : `, ${counted(counts.kept, 'change')} skipped because kvraft had a different value`;
  const large = copy.tooLarge.count === 0 ? '' : `, ${copy.tooLarge.count} too large to copy`;
  console.error(`${counted(counts.copied, 'change')} copied, ${state}${kept}${large}`);
}

/** etcd does not reveal passwords, so users are created without one. */
async function copyAccess({ source, target }: Ends): Promise<void> {
  const { access, notices } = accessForKvraft(await readAccess(source));
  const { users, roles } = access;
  if (users.size + roles.size === 0) return;
  const newUser = () => ({ options: { no_password: true } });
  const kept = await writeAccess(target, access, { existing: 'keep', newUser });
  const known = kept.length === 0 ? '' : `; these already existed: ${kept.join(', ')}`;
  console.error(
    `copied ${counted(users.size, 'user')} without passwords, and ${counted(roles.size, 'role')}${known}`,
  );
  for (const notice of notices) console.error(notice);
}
