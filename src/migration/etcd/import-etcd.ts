/** `kvraft import etcd`: the steps of an import, and what it reports. */
import { counted } from '../../base/counted.ts';
import { invalid } from '../../common/errors.ts';
import { limits } from '../../common/limits.ts';
import type { Reporter } from '../../common/reporter.ts';
import type { KeyNames } from '../key-names.ts';
import { accessForKvraft, readAccess, writeAccess } from './access-copy.ts';
import { because, losesProtection, type Ends, type Identity } from './ends.ts';
import { unlessRefused, type EtcdClient } from './etcd-client.ts';
import { EtcdCopy } from './etcd-copy.ts';
import { Follower } from './follower.ts';
import { ImportNotes, type Note } from './import-notes.ts';
import { isSameEtcd, requireHistory } from './landmarks.ts';
import type { OtherKeys } from './other-keys.ts';
import { requireAccess, requireLeases, requireRead, requireWrite } from './preconditions.ts';

export interface EtcdImportOptions {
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

export async function importEtcd(
  ends: Ends,
  etcd: Identity,
  options: EtcdImportOptions,
  signal: AbortSignal,
  reporter: Reporter,
): Promise<void> {
  const { source, target } = ends;
  const { existing, deleteOthers: deletesOthers = false } = options;
  const prefix = Buffer.from(options.prefix).toString('latin1');
  const follows = options.once !== true;
  const count = await requireRead(source, prefix);
  if (follows) await requireLeases(source);
  await requireWrite(target, prefix);
  if (options.users) {
    const { users, roles } = await requireAccess(source);
    if (users.size + roles.size > 0) await requireAccess(target);
  }
  if (await losesProtection(ends))
    reporter.warn(
      'etcd requires authentication, but this cluster does not, so its clients can read and write the copy: ' +
        'set the passwords with kvraft user password <name>, then run kvraft auth on',
    );
  const notes = new ImportNotes(target, etcd.clusterId, prefix);
  const before = await noteBefore(source, notes, reporter);
  const copy = new EtcdCopy(ends, { prefix, existing, deletesOthers, before, follows });
  copy.refuseToEmpty(count);
  const { counts, leases } = copy;
  // The leases must stay alive while the keys are being copied. Only a failure while following is fatal, because
  // a user who imports one prefix may lack permission to list them.
  const renewing = leases.run();
  renewing.catch(() => undefined);
  const progress = reporter.progress('copying', 'keys');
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
  await requireHistory(source, copy.note);
  reportCopy(copy, options, reporter);
  await notes.write(copy.note);
  if (notes.refusal !== null)
    reporter.notice(
      `cannot record the import's progress, so a later import will restore keys that are deleted in kvraft: ${notes.refusal}`,
    );
  if (options.users) await copyAccess(ends, reporter);
  if (follows) {
    if (copy.tooLarge.count > 0) reporter.notice(tooLargeText(copy));
    await follow(
      new Follower(source, etcd.version, prefix, copy),
      { ...ends, copy, notes, renewing, reporter },
      signal,
    );
  }
  if (copy.tooLarge.count > 0) throw invalid(tooLargeText(copy));
}

interface Running extends Ends {
  readonly copy: EtcdCopy;
  readonly notes: ImportNotes;
  readonly renewing: Promise<unknown>;
  readonly reporter: Reporter;
}

/** Copies changes until the signal, and then until etcd has confirmed that none is left. */
async function follow(follower: Follower, running: Running, signal: AbortSignal): Promise<void> {
  const { copy, notes, renewing, reporter } = running;
  reporter.notice('following etcd: switch its clients to kvraft one at a time, then press Ctrl-C');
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
async function noteBefore(source: EtcdClient, notes: ImportNotes, reporter: Reporter): Promise<Note | null> {
  const earlier = (await notes.read()).filter(({ landmarks }) => landmarks.length > 0);
  for (const note of earlier) if (await isSameEtcd(source, note.revision, note.landmarks)) return note;
  if (earlier.length > 0)
    reporter.notice('this etcd does not match the one from the previous import: copying all missing keys');
  return null;
}

function reportCopy(
  copy: EtcdCopy,
  { existing, deleteOthers = false }: EtcdImportOptions,
  reporter: Reporter,
): void {
  const { counts, leases } = copy;
  const same = counts.same === 0 ? '' : `; ${counted(counts.same, 'key')} already had the same value`;
  const kept = counts.kept === 0 ? '' : `; ${counted(counts.kept, 'key')} kept a different existing value`;
  reporter.notice(
    `copied ${counted(counts.copied, 'key')} and ${counted(leases.count, 'lease')}${same}${kept}`,
  );
  reportKept(copy, reporter);
  reportDeleted(copy.deletedHere, existing, reporter);
  reportOthers(copy.others, deleteOthers, reporter);
}

const tooLargeText = ({ tooLarge: { count, text }, requestBytesMax }: EtcdCopy): string =>
  `could not copy ${counted(count, 'key')} over ${limits.keyBytesCeiling} bytes or with a value over ${requestBytesMax} bytes (etcdRequestBytesMax): ${text}`;

function reportKept({ kept, isCompacted }: EtcdCopy, reporter: Reporter): void {
  if (kept.count === 0) return;
  reporter.notice(
    `not copied, now or later: ${kept.text}; use --existing replace to overwrite these keys with etcd's values`,
  );
  if (isCompacted)
    reporter.notice(
      'etcd has compacted its history since the previous import: some of these keys may just be out of date in kvraft',
    );
}

function reportDeleted(names: KeyNames, existing: EtcdImportOptions['existing'], reporter: Reporter): void {
  if (names.count === 0) return;
  const keys = counted(names.count, 'key');
  reporter.notice(
    existing === 'replace'
      ? `restored ${keys} deleted in kvraft since the previous import: ${names.text}`
      : `skipped ${keys} deleted in kvraft since the previous import: ${names.text}; use --existing replace to restore them`,
  );
}

function reportOthers({ names }: OtherKeys, areDeleted: boolean, reporter: Reporter): void {
  if (names.count === 0) return;
  reporter.notice(
    areDeleted
      ? `deleted ${counted(names.count, 'key')} that etcd does not have: ${names.text}`
      : `etcd does not have ${counted(names.count, 'key')} of this cluster: ${names.text}\n` +
          'If they were deleted in etcd after an earlier import, use --delete-others to delete them in kvraft too',
  );
}

/** The user stops the import when etcd is quiet, so a silent server must never look like a quiet one. */
function reportChanges(
  { source, target, copy, reporter }: Running,
  follower: Follower,
  isConfirmed: boolean,
): void {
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
  reporter.notice(`${counted(counts.copied, 'change')} copied, ${state}${kept}${large}`);
}

/** etcd does not reveal passwords, so users are created without one. */
async function copyAccess({ source, target }: Ends, reporter: Reporter): Promise<void> {
  const { access, notices } = accessForKvraft(await readAccess(source));
  const { users, roles } = access;
  if (users.size + roles.size === 0) return;
  const newUser = () => ({ options: { no_password: true } });
  const kept = await writeAccess(target, access, { existing: 'keep', newUser });
  const known = kept.length === 0 ? '' : `; these already existed: ${kept.join(', ')}`;
  reporter.notice(
    `copied ${counted(users.size, 'user')} without passwords, and ${counted(roles.size, 'role')}${known}`,
  );
  for (const notice of notices) reporter.notice(notice);
}
