/** Connects the joiner of one run to its Redis ports, and applies the server's settings to the cluster (docs/adr/0083-replicaof-joins-a-cluster.md). */
import { encodeUtf8 } from '../../../base/byte-strings.ts';
import { withoutMapping } from '../../../base/loopback.ts';
import { poll } from '../../../base/retry.ts';
import { invalid, messageOf } from '../../../common/errors.ts';
import { supports } from '../../../common/releases.ts';
import { addressText } from '../../../replication/net/tcp-sockets.ts';
import { hasCluster } from '../../../server/members/joiner/standing.ts';
import type { MemberParts } from '../../../server/members/replicaof/local-member.ts';
import { parseRequest } from '../../../server/members/replicaof/messages.ts';
import { ReplicaSource } from '../../../server/members/replicaof/replica-source.ts';
import { needsNoPassword } from '../../../server/protocols/redis/acl/logins.ts';
import type { Endpoint, Fields } from '../../../server/protocols/redis/cluster-view.ts';
import type {
  Contact,
  Replication,
  SettingsReport,
  Settlement,
  SettleRequest,
} from '../../../server/protocols/redis/replication.ts';
import type { RunningServer } from '../../../server/runtime/setup.ts';
import type { ConfiguredUsers } from '../configured-users.ts';
import type { Translation } from '../translate.ts';
import { differences, isEdited, isUnanimous } from './shared-config.ts';

const UNKNOWN_PRIMARY: Endpoint = { host: '?', port: 0 };
const SETTINGS_EVERY_MS = 1_000;
const HANDING_OVER = { delayMs: 50, timeoutMs: 3_000 } as const;

export interface ReplicaSetParts extends Omit<MemberParts, 'isOpen'> {
  readonly server: RunningServer;
  readonly translation: Translation;
  readonly configured: ConfiguredUsers;
  /** Whether the servers use the TLS ports of each other. */
  readonly usesTls: boolean;
}

export class ReplicaSet implements Replication {
  delay: Promise<void> | null;
  readonly replicasMin: number;
  readonly priority: number;
  readonly users = (process.env['KVRAFT_REPLICA_USERS'] ?? '').split(/[\s,]+/).filter(Boolean);
  readonly settings: SettingsReport;
  readonly parameters: Fields;
  readonly #parts: ReplicaSetParts;
  readonly #source: ReplicaSource;
  readonly #ended = new AbortController();
  #onJoined: (() => void) | null = null;

  constructor(parts: ReplicaSetParts) {
    const { server, configured, translation } = parts;
    const { primary, replicasMin, priority, user, usesTls, announcedHost, announcedPort } =
      translation.replication;
    this.#parts = parts;
    const isOpen = (): boolean => needsNoPassword(configured, server.access);
    const source = (this.#source = new ReplicaSource({ ...parts, isOpen }));
    this.delay = new Promise((resolve) => {
      source.onChange = () => {
        if (!source.isDelaying) resolve(void (this.delay = null));
        if (source.member.record.stage !== 'member') return;
        this.#onJoined?.();
        this.#onJoined = null;
      };
    });
    this.replicasMin = replicasMin;
    this.priority = priority;
    this.settings = parts.config.settings;
    const address = primary === null ? '' : `${primary.host} ${primary.port}`;
    this.parameters = {
      ...{ replicaof: address, slaveof: address, masteruser: encodeUtf8(user) },
      ...{ 'replica-announce-ip': announcedHost, 'replica-announce-port': announcedPort },
      'tls-replication': usesTls ? 'yes' : 'no',
    };
  }

  get awaitedPrimary(): Endpoint | null {
    const { member, isRefusing } = this.#source;
    const { stage, invitation } = member.record;
    if (stage === 'alone' || stage === 'member')
      // A leader that serves nothing must not call itself the master.
      return isRefusing ? (member.primary ?? (member.local.isLeader ? UNKNOWN_PRIMARY : null)) : null;
    const [inviter] = invitation?.addresses ?? [];
    return member.primary ?? (inviter ? { host: inviter.host, port: inviter.logPort } : UNKNOWN_PRIMARY);
  }

  /** One server saves for all. If `replicaof` does not lead to a primary, there may be none, so this one does. */
  get savesByRule(): boolean {
    const { member, contacts, isRefusing } = this.#source;
    if (this.awaitedPrimary !== null || isRefusing) return false;
    return this.settings.isPrimary || (contacts.isConfirmed && !member.hasMetPrimary);
  }

  get refusal(): string {
    return this.#source.refusal;
  }

  noteRefusal(reason: string): void {
    this.#parts.logger.failed('replica-refused', reason);
  }

  noteStranger(host: string): void {
    if (this.#source.member.record.stage !== 'alone') return;
    const message = `the server at ${withoutMapping(host)} expects a member of its cluster at this address, but this server is not one`;
    this.#parts.logger.failed('former-cluster', message);
  }

  settle(request: SettleRequest): Promise<Settlement> {
    return this.#source.settle(request);
  }

  async answer(text: string, contact: Contact): Promise<string> {
    const request = parseRequest(text);
    const obstacle = request.ask === 'join' ? this.#obstacleTo(contact) : '';
    if (obstacle === '') return JSON.stringify(await this.#source.answers.answer(request, contact.localHost));
    this.noteRefusal(`a replica got this reason: ${obstacle}`);
    throw invalid(obstacle);
  }

  #obstacleTo({ isEncrypted }: Contact): string {
    if (!supports(this.#parts.server.release, 'assignedVotes'))
      return 'its upgrade is incomplete: run kvraft upgrade --finish there';
    return isEncrypted === this.#parts.usesTls
      ? ''
      : 'only one of the two servers has tls-replication yes with a tls-ca-cert-file: give both the same';
  }

  /** Calls back once the server has the state of its cluster, which includes the cluster version. */
  whenJoined(callback: () => void): void {
    if (this.#source.member.record.stage === 'joining') this.#onJoined = callback;
    else callback();
  }

  /** `configure` gives the cluster this server's users and settings. It is null if they are applied already. */
  start(configure: (() => Promise<void>) | null): void {
    const options = {
      delayMs: SETTINGS_EVERY_MS,
      signal: this.#ended.signal,
      ref: false,
      clock: this.#parts.clock,
    };
    this.#source.start();
    this.#source.contacts.onPrimary = (settings) => this.#compareSettings(settings);
    if (configure !== null) poll(() => this.#configure(configure), options).catch(() => undefined);
  }

  /** Before a stop, a voter gives its vote to a spare. A sole voter keeps it, because it is the server that the operator protects. */
  async handOverVote(): Promise<void> {
    const { member } = this.#source;
    const isDone = async (): Promise<boolean> => {
      const { electorates, connected, entries, hasLeader, serverId } = member.local;
      const [voters = []] = electorates;
      const hasSpare = entries.some(
        ({ id, copy }) => copy !== true && connected.includes(id) && !voters.includes(id),
      );
      if (voters.length === 1 || !voters.includes(serverId) || !hasSpare) return true;
      member.isStopping = true;
      if (hasLeader === true) await member.enlist().catch(() => false);
      return false;
    };
    if (member.record.stage === 'member' && !member.isOver)
      await poll(isDone, { ...HANDING_OVER, clock: this.#parts.clock });
  }

  stop(): void {
    this.#source.stop();
    this.#ended.abort();
  }

  #compareSettings(other: SettingsReport): void {
    const { config, logger } = this.#parts;
    if (!other.isPrimary || config.primary === null) return;
    const names = differences(this.settings, other);
    if (names.length === 0) return logger.applied('replicated settings');
    logger.ignoring(
      'replicated settings',
      `ignoring ${names.join(', ')} of this server, because the configuration of ${addressText(config.primary)} applies to the whole cluster: give all servers the same`,
    );
  }

  /** Returns true when there is nothing more to apply in this run. */
  async #configure(configure: () => Promise<void>): Promise<boolean> {
    const { member } = this.#source;
    const { logger } = this.#parts;
    if (!hasCluster(member.local) || member.local.hasLeader !== true) return false;
    if (!this.settings.isPrimary && !isEdited(this.settings, member.record.settings)) return true;
    try {
      if (!(await this.#isUnanimous())) return false;
      await configure();
      if (member.record.stage === 'member') member.remember({ settings: this.settings.digests });
      logger.succeeded('redis-settings');
      return true;
    } catch (error) {
      if (!member.isOver) logger.failed('redis-settings', messageOf(error));
      return false;
    }
  }

  async #isUnanimous(): Promise<boolean> {
    const { network, logger } = this.#parts;
    const { entries, serverId } = this.#source.member.local;
    const reports = await Promise.all(
      entries.flatMap(({ id, at }) =>
        at === null || id === serverId
          ? []
          : network.askPeer({ host: at.host, port: at.logPort }, { ask: 'redis-settings' }).then(
              (answer) => (answer as { readonly settings?: SettingsReport | null } | null)?.settings ?? null,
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
