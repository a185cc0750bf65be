/** Gives the server the users of its `redis.conf`. Authentication is always on, so that its other ports are no way around them. */
import { existsSync, readFileSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import { DEFAULT_USER } from '../../api/access-change.ts';
import { assert } from '../../base/assert.ts';
import { PRIVATE_FILE } from '../../base/private-files.ts';
import { replaceFile } from '../../base/replace-file.ts';
import { AccessManager } from '../../client/access-manager.ts';
import type { Client } from '../../client/index.ts';
import { messageOf } from '../../common/errors.ts';
import type { FailureLog } from '../../common/failure-log.ts';
import { hashPassword, identityOf, sha256Of } from '../../common/password-hash.ts';
import { hashOfToken, makeToken } from '../../common/token.ts';
import {
  CONFIGURED_ROLE_PREFIX,
  isDeclared,
  PasswordSets,
  RENAMING_ROLE,
  replacementsOf,
} from '../../server/protocols/redis/acl/stored-users.ts';
import type { RunningServer } from '../../server/runtime/setup.ts';
import { ADMIN, type AccessView } from '../../state/access/access.ts';
import { AS_DECLARED, declaredAccess, declareUsers } from '../serve/declared-users.ts';
import { OPERATOR } from '../config/layout.ts';
import type { ConfiguredUsers } from './configured-users.ts';
import { newestKeyId } from './replicas/member-keys.ts';
import { disabledIn, renamingsOf } from './renamed-commands.ts';
import { invalid } from './syntax.ts';
import type { Translation } from './translate.ts';
import type { Volume } from './volume.ts';

interface UserParts {
  readonly server: RunningServer;
  readonly translation: Translation;
  readonly configured: ConfiguredUsers;
  readonly volume: Volume;
  readonly logger: FailureLog;
}

const UNKNOWN_RULES = 'unknown ACL rules';

function tokenIn(file: string): { readonly id: string; readonly hash: string } {
  const stored = existsSync(file) ? hashOfToken(readFileSync(file, 'utf8')) : null;
  if (stored !== null) return stored;
  const { text, id, hash } = makeToken();
  replaceFile(file, `${text}\n`, PRIVATE_FILE);
  return { id, hash };
}

async function setOperator({ server, volume }: UserParts, access: AccessManager): Promise<void> {
  const stored = tokenIn(volume.tokenFile);
  // Commands must not use a placeholder, whose data the join deletes. It still needs an administrator.
  const { id: tokenId, hash } = volume.member.stage === 'waiting' ? makeToken() : stored;
  const token = { id: tokenId, hash };
  // The members agree on the tokens of a rotation.
  if (newestKeyId(server.access) !== '') return;
  const declared = { roles: [], users: [{ name: OPERATOR, roles: [ADMIN], tokens: [token] }] };
  await declareUsers(server, access, declaredAccess.read(declared, 'the users'), [null]).catch(
    (error: unknown) => Promise.reject(invalid(`cannot set the users: ${messageOf(error)}`)),
  );
  for (const id of Object.keys(server.access.users.get(OPERATOR)?.tokens ?? {}))
    if (id !== token.id) await access.removeToken(id);
}

async function setDeclaredUsers(
  { server, translation, configured }: UserParts,
  access: AccessManager,
): Promise<void> {
  // The other protocols call commands by their original names.
  const deny = disabledIn(translation);
  const rename = [...renamingsOf(translation), ...deny.map((command) => [command, ''] as const)];
  const grants = { read: [], write: [], manage: [], rename, ...(deny.length > 0 && { deny }) };
  const stored = server.access.roles.get(RENAMING_ROLE);
  const isNeeded = rename.length > 0;
  if (isNeeded && !isDeepStrictEqual(stored, grants))
    await access.change({ action: 'set-role', role: RENAMING_ROLE, grants }, AS_DECLARED);
  if (!isNeeded && stored !== undefined) await access.removeRole(RENAMING_ROLE, AS_DECLARED);
  const derive = async (digest: string, salt: Buffer): Promise<string> =>
    (await hashPassword(digest, salt)).hash;
  const sets = new PasswordSets(server.access, derive, configured.digests);
  for (const change of await replacementsOf(server.access, configured.initial, sets, () => true))
    await access.change(change, AS_DECLARED);
}

/** A digest of each declared user's passwords and permissions. The roles that only the configuration changes are left out. */
function fingerprintsOf(access: AccessView): Map<string, string> {
  const fingerprints = new Map<string, string>();
  for (const [name, { password, isOff, roles }] of access.users) {
    const grants = roles.flatMap((role) => (role === RENAMING_ROLE ? [] : (access.roles.get(role) ?? [])));
    if (isDeclared(access, name))
      fingerprints.set(name, sha256Of(JSON.stringify([identityOf(password), isOff, grants])));
  }
  return fingerprints;
}

/** Names the users whose changes at run time this start has discarded. */
function warnOfDiscarded(
  { server, volume, configured, logger }: UserParts,
  before: ReadonlyMap<string, string>,
): void {
  const { syncedUsers: synced } = volume;
  if (synced === null) return;
  const after = fingerprintsOf(server.access);
  const advice =
    configured.file === ''
      ? 'put it into the configuration, and restart the server'
      : 'repeat it, and then run ACL SAVE';
  for (const name of new Set([...before.keys(), ...after.keys()])) {
    if (before.get(name) === synced.get(name) || before.get(name) === after.get(name)) continue;
    const outcome = !before.has(name)
      ? 'was deleted at run time, and exists again'
      : after.has(name)
        ? 'was changed at run time, and has its configured passwords and rules again'
        : 'was created or changed at run time, and has been removed';
    logger.ignoring(`user ${name}`, `the user ${name} ${outcome}: if you want that change, ${advice}`);
  }
}

/** Also removes the users of an earlier configuration, and those of ACL SETUSER. It leaves those of `kvraft user add` alone. */
export async function setUsers(parts: UserParts, { access }: Client): Promise<void> {
  const { server, translation, configured, volume, logger } = parts;
  assert(access instanceof AccessManager, 'a client has an AccessManager');
  const before = fingerprintsOf(server.access);
  await setOperator(parts, access);
  await setDeclaredUsers(parts, access);
  // Releases before 6 stored the rules of the users in such roles.
  for (const role of [...server.access.roles.keys()])
    if (role.startsWith(CONFIGURED_ROLE_PREFIX) && role !== RENAMING_ROLE)
      await access.removeRole(role, AS_DECLARED);
  if (!server.access.isOn) await access.enable();
  // A new load has replaced all users.
  if (before.size > 0) warnOfDiscarded(parts, before);
  const own = configured.initial.get(DEFAULT_USER);
  if (
    translation.password !== '' &&
    own?.isOn === true &&
    !own.passwords.includes(sha256Of(translation.password))
  )
    logger.ignoring(
      'requirepass',
      `ignoring requirepass, because the rules of the user ${DEFAULT_USER} do not have that password`,
    );
  configured.recordSynced = () => {
    logger.applied(UNKNOWN_RULES);
    try {
      volume.recordUsers(fingerprintsOf(server.access));
    } catch (error) {
      // A server with a full disk must start.
      logger.warn(
        {},
        `cannot record the users, so the next start may report changes that were saved: ${messageOf(error)}`,
      );
    }
  };
  configured.recordSynced();
  if (configured.skipped.length > 0)
    logger.ignoring(
      UNKNOWN_RULES,
      `ignoring ACL rules with an unknown command or category: correct or remove ${configured.skipped.join(', ')}`,
    );
}
