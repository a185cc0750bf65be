/**
 * Shuts out the servers that have joined with a password which has since been removed (docs/adr/0089-roles.md). A member that can still
 * log in creates new keys, the others fetch them with their own `masterauth`, and then the earlier keys are revoked.
 */
import { assert } from '../../../base/assert.ts';
import type { AccessManager } from '../../../client/access-manager.ts';
import { invalid, KvraftError, messageOf } from '../../../common/errors.ts';
import { hashesOf, sha256Of } from '../../../common/password-hash.ts';
import { supports } from '../../../common/releases.ts';
import { voteResult } from '../../../replication/raft/quorum.ts';
import { addressText } from '../../../replication/net/tcp-sockets.ts';
import type { LocalMember } from '../../../server/members/replicaof/local-member.ts';
import type { Endpoint } from '../../../server/protocols/redis/cluster-view.ts';
import { isFullAdministrator } from '../../../server/protocols/redis/commands/contact.ts';
import type { KeysReport, SettingsReport } from '../../../server/protocols/redis/replication.ts';
import type { RunningServer } from '../../../server/runtime/setup.ts';
import type { AccessView } from '../../../state/access/access.ts';
import { askLeader, isUnwelcome } from '../../admin/peer-port.ts';
import { OPERATOR } from '../../config/layout.ts';
import { keyIdOf, newestKeyId, operatorTokens, tokenAfter, type MemberKeys } from './member-keys.ts';
import { askMembers } from './survey.ts';

/** A replica leaves the start of a rotation to the primary for this long, because that one may be unable to log in anywhere. */
const PRIMARY_MS = 2_000;
/** A running member has this long to fetch the keys. */
const FETCH_MS = 5_000;
/** A rolling update has this long to give a majority of the voters the new password, before the others are removed. */
const QUORUM_MS = 60_000;
/** Each login costs the other server the hashing of a password. */
const LOGIN_EVERY_MS = 1_000;

const isRefusal = (error: unknown): boolean => error instanceof KvraftError && !error.retryable;

/** Identifies each password with which a server could join now. */
function passwordsToJoin(access: AccessView, replicaUsers: readonly string[]): string[] {
  return [...access.users].flatMap(([name, { password, isOff }]) =>
    isOff !== true && (replicaUsers.includes(name) || isFullAdministrator(access.permissionsOf(name)))
      ? (password?.input === 'none' ? [''] : hashesOf(password)).map((hash) =>
          sha256Of(`${name} ${hash}`).slice(0, 16),
        )
      : [],
  );
}

export interface KeyRotationParts {
  readonly server: Pick<RunningServer, 'access' | 'release'>;
  /** Changes the users with all permissions. */
  readonly withAccess: (change: (access: AccessManager) => Promise<unknown>) => Promise<unknown>;
  readonly member: LocalMember;
  readonly keys: MemberKeys;
  readonly replicaUsers: readonly string[];
  /** Whether it is the primary, and has no `replicaof` in its configuration. Such a server needs no `masterauth`. */
  readonly isPrimary: () => boolean;
  readonly hasFixedSecret: boolean;
}

export class KeyRotation {
  readonly #parts: KeyRotationParts;
  readonly #member: LocalMember;
  /** What this server is waiting for, and since when. */
  #step = { name: '', sinceMs: 0 };
  #loginDueMs = 0;
  /** When it last had a leader, or last searched for the keys. */
  #ledMs: number;
  #isRefused = false;
  #checkedVersion = -1;

  constructor(parts: KeyRotationParts) {
    this.#parts = parts;
    this.#member = parts.member;
    this.#ledMs = parts.member.parts.clock.monotonicMs();
  }

  get report(): KeysReport {
    const { keys, server, hasFixedSecret: isFixed } = this.#parts;
    const isAhead = keys.id !== '' && keys.id > newestKeyId(server.access);
    return { id: keys.id, isRefused: this.#isRefused, isAhead, isFixed };
  }

  notePrimary({ isPrimary, keys }: SettingsReport): void {
    const hasFixedSecret = keys?.isFixed === true || undefined;
    if (isPrimary && hasFixedSecret !== this.#member.record.hasFixedSecret)
      this.#member.remember({ hasFixedSecret });
  }

  /** Must be called regularly. Never rejects. */
  async tick(): Promise<void> {
    const { server, keys } = this.#parts;
    const { logger } = this.#member.parts;
    const { access } = server;
    if (this.#member.record.stage !== 'member' || !access.isOn) return;
    if (this.#member.local.hasLeader !== true) return this.#search();
    this.#ledMs = this.#member.parts.clock.monotonicMs();
    if (access.version === this.#checkedVersion) return;
    try {
      const [newest, isRevoked] = [newestKeyId(access), this.#notePasswords()];
      if (!supports(server.release, 'rotatedKeys')) {
        if (isRevoked) throw invalid('the upgrade is incomplete: run kvraft upgrade --finish');
        return;
      }
      if (newest > keys.id) await this.#fetch(newest);
      else if (isRevoked) await this.#begin(this.#waitedMs(`begin ${newest}`) >= PRIMARY_MS);
      else if (newest < keys.id) await this.#replaceLostKeys();
      else if (newest === '') this.#checkedVersion = access.version;
      else if (operatorTokens(access).length > 1) await this.#finish();
      else {
        this.#dropEarlier();
        this.#checkedVersion = access.version;
      }
      if (this.#checkedVersion === access.version) logger.succeeded('key-rotation');
    } catch (error) {
      if (!this.#member.isOver) logger.failed('key-rotation', messageOf(error));
    }
  }

  /** A follower catches up. But a recovery or a restore can have left a leader without the state in which its keys were created. */
  async #replaceLostKeys(): Promise<void> {
    const { isLeader, hasPendingEntries } = this.#member.local;
    if (isLeader && !hasPendingEntries) await this.#begin(true, "the cluster lacks this server's token");
  }

  #dropEarlier(): void {
    const { keys, hasFixedSecret } = this.#parts;
    const { logger } = this.#member.parts;
    if (!hasFixedSecret && this.#member.record.hasFixedSecret !== true) {
      if (keys.dropEarlier()) logger.info({}, 'the earlier cluster secret and token are no longer valid');
    } else if (this.#step.name !== '')
      logger.warn(
        {},
        'a server with the removed password stays a member, because KVRAFT_CLUSTER_SECRET or its file sets the secret: change that on all other servers',
      );
    this.#step = { name: '', sinceMs: 0 };
  }

  /** For a member that has missed a rotation, and so cannot hear the leader. Never rejects. */
  async catchUpWith(target: Endpoint, { keys }: SettingsReport): Promise<void> {
    if ((keys?.id ?? '') > this.#parts.keys.id) await this.#fetchAt(target).catch(() => undefined);
  }

  /** A primary has no `replicaof` at which it would learn of a rotation. It sends its password only to a member's address, and only if kvraft is there. */
  async #search(): Promise<void> {
    const { clock, network, server, logger } = this.#member.parts;
    if (this.#member.primary !== null || clock.monotonicMs() - this.#ledMs < FETCH_MS) return;
    this.#ledMs = clock.monotonicMs();
    const tryAt = async (target: Endpoint): Promise<void> => {
      const hasOtherSecret = await network
        .askPeer(target, { ask: 'standing' })
        .then(() => false, isUnwelcome);
      if (!hasOtherSecret) return;
      await this.#fetchAt(target).catch((error: unknown) => {
        if (!isRefusal(error)) return;
        const message = `${addressText(target)} has another cluster secret, and ${messageOf(error)}: if a password has been removed, give this server a current one in masterauth`;
        logger.failed('key-rotation', message);
      });
    };
    await Promise.allSettled(server.candidates().map(({ host, logPort: port }) => tryAt({ host, port })));
  }

  /** Records the passwords with which the present keys could be had. Returns whether one of them is gone. */
  #notePasswords(): boolean {
    const { server, keys, replicaUsers } = this.#parts;
    const { keyPasswords: recorded } = this.#member.record;
    const passwords = passwordsToJoin(server.access, replicaUsers);
    if (recorded?.keyId === keys.id && recorded.passwords.some((each) => !passwords.includes(each)))
      return true;
    // Keys that it has just fetched can be ahead of its state.
    if (keys.id <= newestKeyId(server.access))
      this.#member.remember({ keyPasswords: { keyId: keys.id, passwords } });
    return false;
  }

  async #begin(isOverdue: boolean, cause = 'a password has been removed'): Promise<void> {
    const { server, keys, isPrimary } = this.#parts;
    const { host, logPort: port } = this.#member.endpoints;
    if (!isPrimary() && !(isOverdue && this.#mayLogIn() && (await this.#logsIn({ host, port })))) return;
    // This rejects if a member could not fetch the new keys.
    await this.#survey();
    const token = tokenAfter([keys.id, newestKeyId(server.access)].sort().at(-1) ?? '');
    await this.#parts.withAccess((access) => access.addToken(OPERATOR, token));
    keys.add({ token: `${token.text}\n`, secret: '' });
    this.#member.parts.logger.info({}, `${cause}: replacing the cluster secret and the token`);
  }

  /** A login on its own port shows whether the cluster still accepts its `masterauth`. */
  async #logsIn(target: Endpoint): Promise<boolean> {
    const describe = async (): Promise<boolean> => {
      using contact = await this.#member.parts.network.connect(target);
      return Boolean(await contact.ask('describe', {}));
    };
    return describe().catch(() => false);
  }

  async #fetch(newest: string): Promise<void> {
    const isOverdue = this.#waitedMs(`fetch ${newest}`) >= FETCH_MS;
    if (!this.#mayLogIn()) return;
    const reports = await this.#survey();
    const isHolder = ({ id }: { readonly id: number }): boolean => {
      const { id: keyId = '', isAhead } = reports.get(id)?.keys ?? {};
      return keyId >= newest && isAhead !== true;
    };
    const { id = -1, at = null } = this.#member.local.entries.find(isHolder) ?? {};
    // The member that has created the keys can have failed before it has passed them on.
    if (at === null) return isOverdue ? this.#beginAgain() : void (this.#loginDueMs = 0);
    await this.#fetchAt({ host: at.host, port: at.logPort }).catch((error: unknown) => {
      this.#isRefused = isRefusal(error);
      // Two primaries that refuse each other would otherwise never stop.
      if (this.#isRefused && this.#parts.isPrimary() && reports.get(id)?.isPrimary !== true)
        return this.#beginAgain();
      throw error;
    });
  }

  #beginAgain(): Promise<void> {
    this.#loginDueMs = 0;
    return this.#begin(true);
  }

  async #fetchAt(target: Endpoint): Promise<void> {
    const member = this.#member;
    using contact = await member.parts.network.connect(target);
    const invitation = await contact.ask('keys', {});
    if (member.isOver || invitation.clusterId !== member.local.clusterId) return;
    this.#parts.keys.add(invitation);
    this.#isRefused = false;
    this.#checkedVersion = -1;
  }

  async #finish(): Promise<void> {
    const { server, keys } = this.#parts;
    const { network, logger, config } = this.#member.parts;
    const { id } = keys;
    const waitedMs = this.#waitedMs(`finish ${id}`);
    const reports = await this.#survey();
    const { serverId, electorates } = this.#member.local;
    const hasKeys = (other: number): boolean => other === serverId || reports.get(other)?.keys?.id === id;
    const isFetching = ([other, report]: [number, SettingsReport | null]): boolean =>
      report !== null && !hasKeys(other) && (report.isPrimary || report.keys?.isRefused !== true);
    if (waitedMs < FETCH_MS && [...reports].some(isFetching)) return;
    if (electorates.every((voters) => voteResult(voters, hasKeys) === 'won')) {
      const earlier = operatorTokens(server.access).filter((each) => keyIdOf(each) < id);
      // Other members remove them at the same time.
      await this.#parts.withAccess((access) =>
        Promise.allSettled(earlier.map((each) => access.removeToken(each))),
      );
      return;
    }
    const lacking = electorates.flat().filter((voter) => !hasKeys(voter));
    if (waitedMs < QUORUM_MS) {
      const message = `the removed password stays valid for members, because a quorum needs servers that lack the new one (${lacking.join(', ')}): correct their masterauth within a minute, or they will be removed`;
      return waitedMs < FETCH_MS ? undefined : logger.failed('key-rotation', message);
    }
    // A leader without the keys could be left as the only voter, which cannot be removed.
    if ([...reports].some(([other, report]) => report?.isLeader === true && !hasKeys(other))) {
      if (!config.canVote)
        throw invalid(
          'the removed password stays valid for members, because the leader lacks the new one: correct masterauth on a server that can vote',
        );
      return void (await askLeader({ kind: 'transfer', server: serverId }, [network.askSelf]));
    }
    // Those that are running must help to commit the removal of those that are down.
    const victim = lacking.find((voter) => reports.get(voter) === null) ?? lacking[0];
    assert(victim !== undefined, 'a voter lacks the keys');
    logger.warn({ peer: victim }, 'removing a voter that cannot log in with a current password');
    await askLeader({ kind: 'remove', server: victim }, [network.askSelf]);
  }

  /** Notes a primary's fixed secret, and throws while a running member takes no part. The map has null for one that does not respond. */
  async #survey(): Promise<Map<number, SettingsReport | null>> {
    const responses = await askMembers<{ readonly settings?: SettingsReport | null }>(
      this.#member,
      'redis-settings',
    );
    for (const [id, response] of responses) {
      if (response?.settings === null)
        throw invalid(
          `server ${id} is starting, or has been installed with a configuration of its own: complete that, and run kvraft secret rotate if it was an adoption`,
        );
      if (response?.settings !== undefined) this.notePrimary(response.settings);
    }
    return new Map(Array.from(responses, ([id, response]) => [id, response?.settings ?? null]));
  }

  #waitedMs(name: string): number {
    const nowMs = this.#member.parts.clock.monotonicMs();
    if (name !== this.#step.name) this.#step = { name, sinceMs: nowMs };
    return nowMs - this.#step.sinceMs;
  }

  #mayLogIn(): boolean {
    const nowMs = this.#member.parts.clock.monotonicMs();
    if (nowMs < this.#loginDueMs) return false;
    this.#loginDueMs = nowMs + LOGIN_EVERY_MS;
    return true;
  }
}
