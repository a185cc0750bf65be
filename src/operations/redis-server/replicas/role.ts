/** Whether a server is a primary or a replica, as its configuration and Redis's commands say (docs/adr/0089-roles.md). */
import { invalid, messageOf } from '../../../common/errors.ts';
import { addressText } from '../../../replication/net/tcp-sockets.ts';
import type { MemberChange } from '../../../replication/replica/members/changes.ts';
import type { LocalMember } from '../../../server/members/replicaof/local-member.ts';
import type { ReplicaSource } from '../../../server/members/replicaof/replica-source.ts';
import type { Endpoint } from '../../../server/protocols/redis/cluster-view.ts';
import type { Detachment, Role, SettingsReport } from '../../../server/protocols/redis/replication.ts';
import { askLeader } from '../../admin/peer-port.ts';
import type { ReplicationSettings } from '../settings.ts';
import { checkReplica, type Translation } from '../translate.ts';
import type { Volume } from '../volume.ts';
import { fallBackOnFiles, isUndecided, reportToldRole, roleFields, startOver } from './recorded-role.ts';
import { askMembers, surveyMembers } from './survey.ts';

const DETACH = "to make it a separate copy, run kvraft detach in this server's container or directory";

const RECOVER = "if they are gone for good, run kvraft recover in this server's container or directory";

const UNDECIDED =
  `this replica has restarted without replicaof, but its writes would still reach its cluster: ${DETACH}; to keep it a replica, ` +
  'restore that directive; to make it the primary, send FAILOVER TO with its address to the master, or if that is gone, REPLICAOF NO ONE to this server';

export interface RoleParts {
  readonly source: ReplicaSource;
  readonly volume: Volume;
  readonly translation: Translation;
  readonly hasSentinels: () => boolean;
  /** Writes all data of the stopped server to Redis's files. */
  readonly saveCopy: () => Promise<void>;
}

/** Whether a member without `replicaof` is meant to be the primary. `others` has null for a member that does not respond. */
export function isMeantAsPrimary(
  serverId: number,
  others: readonly (SettingsReport | null)[],
  hasSentinels: boolean,
): boolean {
  if (others.some((other) => other?.isPrimary)) return false;
  // Start scripts that ask a Sentinel give every server a replicaof, so the lack of a primary then says nothing.
  return others.some((other) => other?.follows === serverId) || (!hasSentinels && !others.includes(null));
}

export class ServerRole implements Role {
  readonly settings: ReplicationSettings;
  readonly #parts: RoleParts;
  readonly #member: LocalMember;
  #hasHadLeader = false;
  /** Whether its role has changed since the start. */
  #hasNewRole = false;
  /** A Sentinel would turn a second master back into a replica, so under Sentinels an undecided server is one. */
  #hasSeenSentinels = false;
  /** As of the last tick. */
  #hasSentinels = false;
  #isDetaching = false;

  constructor(parts: RoleParts) {
    this.#parts = parts;
    this.#member = parts.source.member;
    this.settings = parts.translation.replication;
    if (this.isUndecided) return;
    // This clears a command's role that `applyToldRole` has not applied. A role that lasts only as long as the process stays unrecorded.
    const isLasting = this.#member.record.told !== undefined;
    const fields = { ...roleFields(this.settings), ...(!isLasting && { told: undefined }) };
    this.#member.remember(fields);
    if (fields.told !== undefined) reportToldRole(fields, this.settings, this.#member.parts.logger);
  }

  get isUndecided(): boolean {
    return this.settings.primary === null && isUndecided(this.#member.record, this.settings);
  }

  get isPrimary(): boolean {
    return this.settings.primary === null && !this.isUndecided;
  }

  /** The member at its `replicaof` address, once it has found one there. */
  get follows(): number | null {
    const { primary } = this.settings;
    const { met } = this.#member.record;
    return primary !== null && met?.address === addressText(primary) ? met.serverId : null;
  }

  /** An edited `replicaof` can be meant to lead to another cluster, whose replica would not write to this one. */
  get isReadOnly(): boolean {
    if (this.isPrimary) return this.settings.isReadOnly && this.#isDemoted;
    return this.settings.isReadOnly || this.follows === null;
  }

  /** Sentinels list every server but the leader as a replica, and the leadership does not return. */
  get #isDemoted(): boolean {
    return this.#hasSentinels && this.#member.parts.server.isFollower();
  }

  /** A StatefulSet starts the other voters only when the first ones look like a master and its replicas. */
  get expectedMaster(): number | null {
    if (!this.#isStarting) return null;
    const { follows } = this;
    if (follows !== null && this.#member.local.connected.includes(follows)) return follows;
    // Redis forgets REPLICAOF at a restart. Operators repeat it, with the new address, only for a server that calls itself a master.
    const wouldBeMaster = this.settings.replicaof === '' && !this.#hasNewRole;
    return this.settings.primary === null || wouldBeMaster ? this.#member.record.serverId : null;
  }

  /** Whether it is a member that has had no leader since its start. */
  get #isStarting(): boolean {
    this.#hasHadLeader ||= this.#member.local.hasLeader === true;
    return !this.#hasHadLeader && this.#member.record.stage === 'member';
  }

  /** The error for every command that uses data, or an empty string. */
  get refusal(): string {
    if (this.#isDetaching) return 'LOADING kvraft is leaving its cluster';
    return this.#awaitsChoice ? `MASTERDOWN ${UNDECIDED.replace('this', 'This')}` : '';
  }

  /** Whether it must not look like a master or a healthy replica. */
  get isWithdrawn(): boolean {
    return this.#awaitsChoice && !this.#isStarting;
  }

  get #awaitsChoice(): boolean {
    return this.isUndecided && !this.#hasSeenSentinels;
  }

  /** Must be called regularly. */
  async tick(): Promise<void> {
    const { logger } = this.#member.parts;
    this.#hasSentinels = this.#parts.hasSentinels();
    if (this.#isStarting || !this.isUndecided || this.#member.record.stage !== 'member') return;
    const others = await surveyMembers(this.#member);
    if (!this.isUndecided || this.#member.isOver) return;
    this.#hasSeenSentinels ||= this.#parts.hasSentinels();
    if (isMeantAsPrimary(this.#member.record.serverId, others, this.#hasSeenSentinels)) this.#become(null);
    else if (this.#awaitsChoice) logger.failed('role', UNDECIDED);
    else logger.succeeded('role');
  }

  async follow(primary: Endpoint, known: number | null, isBySentinel: boolean): Promise<void> {
    const member = this.#member;
    const { stage, isUnused } = member.local;
    const { primary: current } = this.settings;
    if (current !== null && addressText(current) === addressText(primary)) return;
    checkReplica(this.#parts.translation);
    // A Sentinel goes by addresses, and this server can be a copy that was detached on purpose.
    if (stage === 'alone' && !isUnused && isBySentinel)
      throw invalid('this server has data of its own: to make it a replica, give it replicaof');
    if (stage === 'alone' || stage === 'waiting') return this.#restartAs(primary);
    if (known === null && !isUnused) await this.#checkFellow(primary);
    this.#become(primary, known);
  }

  /** After a restart of all containers, the recorded addresses are outdated. */
  async #checkFellow(target: Endpoint): Promise<void> {
    const member = this.#member;
    const name = addressText(target);
    const describe = async (): Promise<string> => {
      using contact = await member.parts.network.connect(target);
      return (await contact.ask('describe', {})).standing.clusterId;
    };
    const clusterId = await describe().catch((error: unknown) => {
      throw invalid(`${name} is not a known member of this server's cluster, and ${messageOf(error)}`);
    });
    if (clusterId !== member.local.clusterId)
      throw invalid(
        `${name} is not a member of this server's cluster, whose data it can lack: to join it anyway, run kvraft detach here, repeat this command, and run kvraft settle`,
      );
  }

  async promote(isBySentinel: boolean): Promise<void> {
    const member = this.#member;
    const { stage, serverId, invitation } = member.record;
    if (stage === 'joining' || (stage === 'waiting' && invitation !== undefined))
      throw invalid(
        'this server is joining a cluster, and does not have its data yet: run kvraft status here',
      );
    if (stage !== 'member') return this.isPrimary ? undefined : this.#restartAs(null);
    if ((!this.isPrimary || this.#isDemoted) && !isBySentinel) await this.#checkNoMaster();
    // The operator that sends this then sends this server's address to the other voters.
    const isFirstVoter = this.#isStarting && member.local.electorates.flat().includes(serverId);
    if (!isFirstVoter)
      await this.#change({ kind: 'transfer', server: serverId }).catch((error: unknown) => {
        throw member.local.hasLeader === true ? error : invalid(`${messageOf(error)}; ${RECOVER}`);
      });
    // Under Sentinels, the leadership alone makes a master.
    if (!isBySentinel) this.#become(null);
  }

  async #checkNoMaster(): Promise<void> {
    const hasSentinels = this.#parts.hasSentinels();
    const others = await surveyMembers(this.#member);
    if (others.some((other) => other?.isPrimary === true || (hasSentinels && other?.isLeader === true)))
      throw invalid(
        `the master of this replica is running: to swap their roles, ${hasSentinels ? 'send SENTINEL FAILOVER to a Sentinel' : 'send FAILOVER to the master'}; ${DETACH}`,
      );
  }

  async swapWith(server: number): Promise<void> {
    const at = this.#member.local.entries.find(({ id }) => id === server)?.at ?? null;
    if (at === null) throw invalid('FAILOVER target HOST and PORT is not a replica.');
    await this.#change({ kind: 'transfer', server });
    this.#become({ host: at.host, port: at.logPort }, server);
    await askMembers(this.#member, 'redis-succeed', server);
  }

  succeed(): void {
    if (this.#member.local.isLeader) this.#become(null);
  }

  async detach(isDryRun: boolean): Promise<Detachment> {
    const member = this.#member;
    const { source, volume, saveCopy } = this.#parts;
    const { logger } = member.parts;
    const { stage, serverId, clusterId, keys = 0, hasLeader, electorates, members } = member.local;
    if (stage === 'alone') throw invalid('this server is a single one already');
    if (stage !== 'member' || member.isOver || this.#isDetaching)
      throw invalid('this server does not have the data of its cluster yet: run kvraft status');
    if (source.hasChangedFiles)
      throw invalid("Redis has changed this server's files: run kvraft settle first");
    if (this.isPrimary && this.#isDemoted)
      throw invalid(
        "this server has no replicaof, so that of the others leads here: change theirs, and send it REPLICAOF with the master's address first",
      );
    if (
      members.length > 1 &&
      (this.isPrimary || electorates.some((voters) => voters.join() === String(serverId)))
    )
      throw invalid(
        'the other servers depend on this one: detach a replica instead, or first send FAILOVER to the master',
      );
    const detachment = { clusterId, keys, canLeave: hasLeader === true };
    if (isDryRun) return detachment;
    this.#isDetaching = true;
    source.leave();
    const leave = async (): Promise<void> => {
      if (detachment.canLeave && members.length > 1)
        await this.#change({ kind: 'remove', server: serverId }).catch((error: unknown) =>
          logger.warn({}, `the cluster may still count this server as a member: ${messageOf(error)}`),
        );
      member.restart(() =>
        saveCopy()
          .then(() => {
            startOver(volume, this.settings);
            for (const task of ['role', 'detach'] as const) logger.succeeded(task);
          })
          .catch((error: unknown) => logger.failed('detach', messageOf(error))),
      );
    };
    void leave();
    return detachment;
  }

  async #change(change: MemberChange): Promise<void> {
    await askLeader(change, [this.#member.parts.network.askSelf]);
  }

  /** As in Redis, a restart brings back the configured role. That needs a configuration which has made the server a member. */
  #become(primary: Endpoint | null, serverId: number | null = null): void {
    const member = this.#member;
    const { logger } = member.parts;
    const isLasting = member.record.told !== undefined || this.isUndecided;
    const isChange = primary !== null || !this.isPrimary;
    this.settings.primary = primary;
    if (isLasting) member.remember(roleFields(this.settings));
    if (!isChange) return;
    this.#hasNewRole = true;
    this.#parts.source.contacts.forgetPrimary();
    // Until it has met a member there, even a writable replica refuses writes.
    if (primary !== null && serverId !== null)
      member.remember({ met: { address: addressText(primary), serverId } });
    reportToldRole(member.record, this.settings, logger);
    logger.succeeded('role');
    logger.info(
      {},
      `this server is now ${primary === null ? 'the primary' : `a replica of ${addressText(primary)}`}`,
    );
  }

  /** The next run starts as it would with another `replicaof`. */
  #restartAs(primary: Endpoint | null): void {
    const member = this.#member;
    const { volume } = this.#parts;
    if (member.isOver) throw invalid('this server is restarting: repeat the command');
    const { stage, isUnused } = member.local;
    volume.updateMember(roleFields({ ...this.settings, primary }));
    this.settings.primary = primary;
    member.restart(() => {
      if (primary !== null && stage === 'alone' && !isUnused) fallBackOnFiles(volume);
    });
  }
}
