/** `kvraft export etcd`: the steps of an export, and what it reports. */
import { randomBytes } from 'node:crypto';
import { LOAD_PREFIX } from '../../api/export/own-keys.ts';
import { bytesOf } from '../../base/byte-strings.ts';
import { counted } from '../../base/counted.ts';
import { invalid, KvraftError } from '../../common/errors.ts';
import { limits } from '../../common/limits.ts';
import type { Reporter } from '../../common/reporter.ts';
import { revisionOf } from '../../server/protocols/etcd/etcd-backend.ts';
import { KeyNames } from '../key-names.ts';
import { SavedState, type SavedSettings } from '../saved-state.ts';
import {
  accessForEtcd,
  missingIn,
  namesInBoth,
  readAccess,
  ROOT,
  writeAccess,
  type EtcdAccess,
} from './access-copy.ts';
import { losesProtection, type Ends } from './ends.ts';
import type { EtcdClient } from './etcd-client.ts';
import { KeyExport } from './key-export.ts';
import { requireAccess, requireQuorum, requireRead, requireWrite } from './preconditions.ts';

export interface EtcdExportOptions {
  readonly prefix?: string;
  readonly overwrite?: true;
  readonly allowOpen?: true;
  readonly users: boolean;
}

const OPEN =
  'this cluster requires authentication, but etcd does not, so any client could read and write the copy: ' +
  'enable it in etcd and pass --etcd-user root, or add --allow-open';

export const RETRY_ADVICE = 'run the export again with --overwrite';

/** Resolves with false if etcd cannot hold some of the keys. */
export async function exportEtcd(
  ends: Ends,
  options: EtcdExportOptions,
  signal: AbortSignal,
  reporter: Reporter,
): Promise<boolean> {
  const { source, target } = ends;
  const prefix = Buffer.from(options.prefix ?? '').toString('latin1');
  if (!options.overwrite) await refuseKeys(target, prefix);
  await requireWrite(target, prefix);
  await requireQuorum(source);
  if (!options.allowOpen && (await losesProtection(ends))) throw invalid(OPEN);
  await using state = await SavedState.create(prefix);
  await download(source, state, signal);
  const keys = new KeyExport(ends, state, { prefix, signal });
  await keys.prepare();
  const { access, notices } = options.users ? accessForEtcd(state.settings) : { access: null, notices: [] };
  const hasAccess = access !== null && access.users.size + access.roles.size > 0;
  if (hasAccess) {
    const existing = await requireAccess(target);
    if (!options.overwrite) refuseNames(existing, access);
  }

  const progress = reporter.progress('exporting', 'keys');
  const write = async (): Promise<Written> => {
    await keys.copy((done) => progress.update(done, keys.total));
    // etcd never accepts a password for a user who was created without one.
    const newUser = () => ({ password: randomBytes(32).toString('base64') });
    const existed = hasAccess ? await writeAccess(target, access, { existing: 'extend', newUser }) : [];
    return { existed, others: await verify(target, keys, hasAccess ? access : null) };
  };
  const { existed, others } = await Promise.race([write(), keys.leases.run()]).finally(() => progress.end());

  const users = hasAccess
    ? `, ${counted(access.users.size, 'user')} and ${counted(access.roles.size, 'role')}`
    : '';
  const leases = `${hasAccess ? ',' : ' and'} ${counted(keys.leases.count, 'lease')}`;
  reporter.info(
    `copied and verified ${counted(keys.copied, 'key')}${leases}${users} as of version ${state.version}`,
  );
  if (hasAccess) reportUsers(state.settings, existed, reporter);
  for (const notice of notices) reporter.notice(notice);
  reportKeys(keys, others, state.settings, reporter);
  await reportLaterChanges(source, state.version, reporter);
  return keys.tooLarge.count + keys.collections.count === 0;
}

interface Written {
  /** The users and roles that etcd already had. */
  readonly existed: readonly string[];
  /** The keys that only etcd has. */
  readonly others: KeyNames;
}

async function refuseKeys(etcd: EtcdClient, prefix: string): Promise<void> {
  const count = await requireRead(etcd, prefix);
  if (count > 0) throw notEmpty(`${counted(count, 'key')}${prefix === '' ? '' : ' with this prefix'}`);
}

/** An etcd that requires authentication always has the user root. */
function refuseNames(existing: EtcdAccess, access: EtcdAccess): void {
  const names = namesInBoth(access, existing).filter(
    (name) => name !== `user ${ROOT}` && name !== `role ${ROOT}`,
  );
  if (names.length > 0) throw notEmpty(KeyNames.of(names).text);
}

const notEmpty = (what: string): KvraftError =>
  invalid(`etcd already has ${what}: use an empty etcd, or --overwrite to write to it anyway`);

async function download(kvraft: EtcdClient, state: SavedState, signal: AbortSignal): Promise<void> {
  await kvraft.retry(async () => {
    // The server writes a checkpoint before its first response.
    const silenceMs = Math.max(kvraft.connection.timeoutMs, limits.pinMsMax);
    const call = await kvraft.open('etcdserverpb.Maintenance', 'Snapshot', silenceMs);
    call.send({});
    call.end();
    async function* chunks(): AsyncGenerator<Uint8Array> {
      for await (const { blob } of call.responses()) {
        signal.throwIfAborted();
        yield blob;
      }
    }
    await state.save(chunks());
  });
}

/** Reads everything back from etcd, and throws if it differs. Returns the keys that only etcd has. */
async function verify(etcd: EtcdClient, keys: KeyExport, access: EtcdAccess | null): Promise<KeyNames> {
  const { wrong, others } = await keys.verify();
  const names = access === null ? [] : missingIn(await readAccess(etcd), access);
  const rest = KeyNames.of([
    ...names,
    ...(await keys.verifyLeases()).map((id) => `lease ${id.toString(16)}`),
  ]);
  if (wrong.count + rest.count === 0) return others;
  const what = [
    ...(wrong.count > 0 ? [`${counted(wrong.count, 'key')} (${wrong.text})`] : []),
    ...(rest.count > 0 ? [rest.text] : []),
  ];
  throw new KvraftError(
    'VERSION_MISMATCH',
    `the copy in etcd differs in ${what.join(' and ')}: stop the clients of etcd, and ${RETRY_ADVICE}`,
  );
}

/** Reports one line about a list of names, unless it is empty. */
function report(
  reporter: Reporter,
  { count, text }: KeyNames,
  noun: string,
  line: (counted: string) => string,
): void {
  if (count > 0) reporter.notice(`${line(counted(count, noun))}: ${text}`);
}

function reportUsers({ users }: SavedSettings, existed: readonly string[], reporter: Reporter): void {
  const created = KeyNames.of([...users.keys()].filter((name) => !existed.includes(`user ${name}`)));
  report(
    reporter,
    created,
    'user',
    (some) => `passwords cannot be copied, so run etcdctl user passwd <name> for ${some}`,
  );
  if (existed.length > 0)
    reporter.notice(
      `these already existed in etcd, and keep their passwords and other grants: ${KeyNames.of(existed).text}`,
    );
  const hasToken = [...users].filter(([, { tokens }]) =>
    Object.values(tokens).some(({ isLogin }) => isLogin !== true),
  );
  report(
    reporter,
    KeyNames.of(hasToken.map(([name]) => name)),
    'user',
    (some) => `not copied: the tokens of ${some}`,
  );
}

function reportKeys(keys: KeyExport, others: KeyNames, { quotas }: SavedSettings, reporter: Reporter): void {
  report(
    reporter,
    keys.timed,
    'key',
    (some) => `etcd has no TTLs on keys, so ${some} got a lease that ends at about the same time`,
  );
  report(reporter, keys.flagged, 'key', (some) => `not copied: the flags of ${some}`);
  report(
    reporter,
    KeyNames.of(quotas.map((prefix) => bytesOf(prefix === '' ? '(all keys)' : prefix))),
    'quota',
    (some) => `not copied: ${some}`,
  );
  report(reporter, keys.collections, 'Redis collection', (some) => `not copied: ${some}`);
  report(
    reporter,
    keys.tooLarge,
    'key',
    (some) => `not copied: ${some} too large for etcd's --max-request-bytes`,
  );
  report(reporter, others, 'key', (some) => `etcd also has ${some} that the export did not write`);
}

async function reportLaterChanges(kvraft: EtcdClient, version: number, reporter: Reporter): Promise<void> {
  const request = { key: bytesOf(LOAD_PREFIX), count_only: true };
  const response = await kvraft.ask('etcdserverpb.KV', 'Range', request).catch(() => null);
  if (response === null) reporter.warn('cannot check whether this cluster has changed during the export');
  else if ((response.header?.revision ?? 0) > revisionOf(version))
    reporter.warn(`this cluster has changed since version ${version}, and etcd does not have those changes`);
}
