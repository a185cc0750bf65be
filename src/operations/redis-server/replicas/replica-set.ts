/** Keeps one run of the server in its cluster, and is what its Redis ports ask about that (docs/adr/0083-replicaof-joins-a-cluster.md). */
import { encodeUtf8 } from '../../../base/byte-strings.ts';
import { withoutMapping } from '../../../base/loopback.ts';
import { nodeClock } from '../../../base/node-clock.ts';
import { pause, poll, repeat } from '../../../base/retry.ts';
import { messageOf } from '../../../common/errors.ts';
import type { MemberView } from '../../../server/members/announcing.ts';
import { needsNoPassword } from '../../../server/protocols/redis/acl/logins.ts';
import type { Endpoint, Fields } from '../../../server/protocols/redis/cluster-view.ts';
import {
  LOADING_CLUSTER,
  type Contact,
  type Replication,
  type SettingsReport,
} from '../../../server/protocols/redis/replication.ts';
import type { ConfiguredUsers } from '../configured-users.ts';
import { Answers } from './answers.ts';
import { Contacts } from './contacts.ts';
import { awaitsReplicas, claimDelayMs, CONTACT_EVERY_MS } from './decisions.ts';
import { portAt } from './enlistment.ts';
import { LocalMember, type MemberParts } from './local-member.ts';
import { Seeking } from './seeking.ts';
import { isEdited, isUnanimous } from './shared-config.ts';

const CHECK_EVERY_MS = 500;
const JOINING_EVERY_MS = 50;
const SETTINGS_EVERY_MS = 1_000;
/** By then, the cluster has forgotten a server that it expected, or its leader has never recorded it. */
const UNHEARD_MS_MAX = 30_000;
const REMOVED_MS = 3_000;
const OUTAGE_MS = 10_000;
const HANDING_OVER = { delayMs: 50, timeoutMs: 3_000 } as const;

const UNCONFIRMED =
  "Redis has changed this replica's files, so it serves no data until it has reached its primary";
const NO_REPLICAS =
  'NOREPLICAS This server has no data, and waits for the replicas of min-replicas-to-write.';

export interface ReplicaSetParts extends MemberParts {
  readonly configured: ConfiguredUsers;
  /** Whether Redis has used this replica's directory since it has joined. The cluster may then have been replaced. */
  readonly hasChangedFiles: boolean;
  readonly onFatal: (error: Error) => void;
}

export class ReplicaSet implements Replication {
  delay: Promise<void> | null = null;
  readonly replicasMin: number;
  readonly priority: number;
  readonly users = (process.env['KVRAFT_REPLICA_USERS'] ?? '').split(/[\s,]+/).filter(Boolean);
  readonly settings: SettingsReport;
  readonly parameters: Fields;
  readonly #parts: ReplicaSetParts;
  readonly #member: LocalMember;
  readonly #answers: Answers;
  readonly #seeking: Seeking;
  readonly #contacts: Contacts;
  #hasChangedFiles: boolean;
  #isEnlisting = false;
  #isOutageLogged = false;
  #onJoined = (): void => undefined;

  constructor(parts: ReplicaSetParts) {
    const { server, configured, translation } = parts;
    const { primary, replicasMin, priority, user, usesTls, announcedHost, announcedPort } =
      translation.replication;
    this.#parts = parts;
    this.#member = new LocalMember(parts);
    this.#answers = new Answers(
      this.#member,
      () => needsNoPassword(configured, server.access),
      () => this.delay,
    );
    this.#seeking = new Seeking(this.#member, !configured.wasDefaultOpen);
    this.#contacts = new Contacts(this.#member);
    this.#hasChangedFiles = parts.hasChangedFiles;
    this.replicasMin = replicasMin;
    this.priority = priority;
    this.settings = parts.settings;
    const address = primary === null ? '' : `${primary.host} ${primary.port}`;
    this.parameters = {
      ...{ replicaof: address, slaveof: address, masteruser: encodeUtf8(user) },
      ...{ 'replica-announce-ip': announcedHost, 'replica-announce-port': announcedPort },
      'tls-replication': usesTls ? 'yes' : 'no',
    };
  }

  get awaitedPrimary(): Endpoint | null {
    const { stage, invitation, follows } = this.#member.record;
    if (stage === 'alone' || (stage === 'member' && !this.#hasChangedFiles)) return null;
    const { host = '?', logPort: port = 0 } = invitation?.addresses[0] ?? {};
    return this.#parts.translation.replication.primary ?? follows ?? { host, port };
  }

  /** One server saves for all. If `replicaof` does not lead to a primary, there may be none, so this one does. */
  get savesByRule(): boolean {
    if (this.awaitedPrimary !== null) return false;
    return this.settings.isPrimary || (this.#contacts.isConfirmed && !this.#member.hasMetPrimary);
  }

  get refusal(): string {
    const { stage } = this.#member.record;
    if (stage === 'joining') return LOADING_CLUSTER;
    if (stage === 'waiting' || stage === 'leaving')
      return `MASTERDOWN This server has not joined its cluster: ${this.#seeking.obstacle.replace(/\s+/g, ' ')}`;
    if (this.#hasChangedFiles) return `MASTERDOWN ${UNCONFIRMED}`;
    const { server } = this.#parts;
    if (this.replicasMin === 0 || server.version > 0) return '';
    return awaitsReplicas({ isUnused: true }, this.replicasMin, server.view().connected.length)
      ? NO_REPLICAS
      : '';
  }

  noteRefusal(reason: string): void {
    this.#parts.logger.failed('replica-refused', reason);
  }

  noteStranger(host: string): void {
    if (this.#member.record.stage !== 'alone') return;
    const message = `the server at ${withoutMapping(host)} expects a member of its cluster at this address, but this server is not one`;
    this.#parts.logger.failed('former-cluster', message);
  }

  answer(request: string, contact: Contact): Promise<string> {
    return this.#answers.answer(request, contact);
  }

  /** For a server that has started without data. Call it just before the ports open. */
  awaitClaims(): void {
    this.delay = pause(claimDelayMs(performance.now()), { ref: false }).then(() => void (this.delay = null));
  }

  /** Calls back once the server has the state of its cluster, which includes the cluster version. */
  whenJoined(callback: () => void): void {
    if (this.#member.record.stage === 'joining') this.#onJoined = callback;
    else callback();
  }

  /** `configure` gives the cluster this server's users and settings. It is null if they are applied already. */
  start(configure: (() => Promise<void>) | null): void {
    const { signal } = this.#member.ended;
    const { volume, logger } = this.#parts;
    // The failures of a run end with it, and joining takes two more.
    if (volume.abandonedData !== null)
      logger.failed(
        'lost-writes',
        `this server has given up its data for that of another cluster, which can lack its writes: they are in ${volume.abandonedData}`,
      );
    if (this.#hasChangedFiles)
      logger.failed('replicaof', `${UNCONFIRMED}: start that server, or read its log`, { step: 'files' });
    let delayMs = 0;
    const tick = async (): Promise<void> => void (delayMs = await this.#tick());
    repeat(tick, { delayMs: () => delayMs, signal, ref: false }).catch(this.#parts.onFatal);
    if (configure === null) return;
    const options = { delayMs: SETTINGS_EVERY_MS, signal, ref: false };
    poll(() => this.#configure(configure), options).catch(() => undefined);
  }

  /** Before a stop, a voter gives its vote to a spare. A sole voter keeps it, because it is the server that the operator protects. */
  async handOverVote(): Promise<void> {
    const member = this.#member;
    const { server } = this.#parts;
    const isDone = async (): Promise<boolean> => {
      const { voters, connected, entries, hasLeader } = server.view();
      const hasSpare = entries.some(
        ({ id, copy }) => copy !== true && connected.includes(id) && !voters.includes(id),
      );
      if (voters.length === 1 || !voters.includes(member.record.serverId) || !hasSpare) return true;
      member.isStopping = true;
      if (hasLeader) await member.enlist().catch(() => false);
      return false;
    };
    if (member.record.stage === 'member' && !member.isOver) await poll(isDone, HANDING_OVER);
  }

  stop(): void {
    this.#member.ended.abort();
  }

  /** Returns the time until the next one. */
  async #tick(): Promise<number> {
    const { stage } = this.#member.record;
    if (stage === 'waiting') await this.#seeking.attempt();
    if (stage === 'alone') return CHECK_EVERY_MS;
    if (stage === 'waiting' || stage === 'leaving') return CONTACT_EVERY_MS;
    const view = this.#parts.server.view();
    if (view.hasLeader) this.#member.heardMs = nodeClock.monotonicMs();
    const isMissing = this.#contacts.tick(view);
    try {
      await (stage === 'joining' ? this.#completeJoin(view) : this.#keepEntry(view));
      this.#parts.logger.succeeded('replicaof', { step: 'membership' });
    } catch (error) {
      this.#parts.logger.failed('replicaof', messageOf(error), { step: 'membership' });
    }
    return stage === 'joining' ? JOINING_EVERY_MS : isMissing ? CONTACT_EVERY_MS : CHECK_EVERY_MS;
  }

  #completeJoin({ entries }: MemberView): void {
    const { volume, logger } = this.#parts;
    const { serverId } = this.#member.record;
    // The leader records the address after the admission, so the state has all that precedes it.
    if (entries.some(({ id, at }) => id === serverId && at !== null)) {
      const done = { joins: undefined, addresses: undefined, invitation: undefined, follows: undefined };
      volume.updateMember({ ...done, stage: 'member' });
      logger.info({}, `this server has the data of its cluster, and is server ${serverId}`);
      this.#onJoined();
    } else if (this.#member.leaderlessMs > UNHEARD_MS_MAX) this.#member.startOver(true, {});
  }

  async #keepEntry({ state, clusterId, hasLeader }: MemberView): Promise<void> {
    const member = this.#member;
    const { volume, translation, logger } = this.#parts;
    const { clusterId: before = clusterId, replaces } = member.record;
    // A server that has only just joined can look removed to a follower that is behind.
    if (state === 'superseded' || (state === 'removed' && member.leaderlessMs > REMOVED_MS)) {
      logger.warn(
        {},
        `this server ${state === 'removed' ? 'has been removed' : 'has missed a recovery'}: joining again`,
      );
      // After a recovery elsewhere, the others also report this server as removed.
      const keeps = state === 'superseded' || !(await member.isClusterServing());
      return member.startOver(keeps, { invitation: member.invitation });
    }
    // A load or a recovery has replaced the cluster.
    if (clusterId !== '' && before !== clusterId)
      volume.updateMember({ clusterId, replaces: [...replaces, before] });
    if (this.#hasChangedFiles && this.#contacts.isConfirmed) {
      this.#hasChangedFiles = false;
      logger.succeeded('replicaof', { step: 'files' });
      volume.recordSync({ files: (await volume.compare(translation.files)).files, version: null });
    }
    this.#reportOutage();
    if (!hasLeader || this.#isEnlisting) return;
    // An attempt can take seconds, which must not delay a claim. The next tick repeats one that has failed.
    this.#isEnlisting = true;
    void member
      .enlist()
      .catch((error: unknown) => logger.debug({}, `cannot update this server's entry: ${messageOf(error)}`))
      .finally(() => (this.#isEnlisting = false));
  }

  /** Scaling down to one server is routine with Redis, so its operator does not expect this. */
  #reportOutage(): void {
    const { server, logger } = this.#parts;
    const isLong = this.#member.leaderlessMs > OUTAGE_MS;
    if (isLong && !this.#isOutageLogged) {
      const { voters, connected } = server.view();
      const { serverId } = this.#member.record;
      const missing = voters.filter((id) => id !== serverId && !connected.includes(id));
      if (2 * missing.length < voters.length) return;
      if (server.status().integrity?.verdict === undefined)
        logger.error(
          { missing },
          `the cluster cannot serve without a majority of its voters: start the missing ones, or if they are gone for good, run kvraft recover ${serverId} in this server's container or directory`,
        );
    }
    this.#isOutageLogged = isLong;
  }

  /** Returns true when there is nothing more to apply in this run. */
  async #configure(configure: () => Promise<void>): Promise<boolean> {
    const member = this.#member;
    const { server, logger } = this.#parts;
    if (member.record.stage !== 'member' || !server.view().hasLeader) return false;
    if (!this.settings.isPrimary && !isEdited(this.settings, member.record.settings)) return true;
    try {
      if (!(await this.#isUnanimous())) return false;
      await configure();
      member.remember({ settings: this.settings.digests });
      logger.succeeded('redis-settings');
      return true;
    } catch (error) {
      if (!member.isOver) logger.failed('redis-settings', messageOf(error));
      return false;
    }
  }

  async #isUnanimous(): Promise<boolean> {
    const { server, logger } = this.#parts;
    const keys = await this.#member.keys;
    const reports = await Promise.all(
      server.view().entries.flatMap(({ id, at }) =>
        at === null || id === this.#member.record.serverId
          ? []
          : portAt({ id, ...at }, keys)
              .ask('redis-settings', {})
              .then(
                (answer) => answer?.settings ?? null,
                () => null,
              ),
      ),
    );
    const counts = isUnanimous(this.settings, reports);
    if (counts) logger.applied('edited settings');
    else
      logger.ignoring(
        'edited settings',
        this.settings.isPrimary
          ? 'the users and settings of this server do not apply, because another server without replicaof has different ones: give one of them a replicaof, or both the same configuration'
          : 'the edited users and settings of this server do not apply yet: give the server without replicaof the same, and restart it. If every server has a replicaof, they apply when all have them',
      );
    return counts;
  }
}
