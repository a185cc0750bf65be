/** Connects the joiner and the role of one run to its Redis ports (docs/adr/0083-replicaof-joins-a-cluster.md). */
import { assert } from '../../../base/assert.ts';
import { withoutMapping } from '../../../base/loopback.ts';
import { orNull } from '../../../base/or-null.ts';
import { poll } from '../../../base/retry.ts';
import { AccessManager } from '../../../client/access-manager.ts';
import { invalid, misconfigured } from '../../../common/errors.ts';
import { hashesOf } from '../../../common/password-hash.ts';
import { parseWitnessReport } from '../../../replication/replica/members/witnesses.ts';
import type { MemberParts } from '../../../server/members/replicaof/local-member.ts';
import { parseRequest } from '../../../server/members/replicaof/messages.ts';
import { ReplicaSource } from '../../../server/members/replicaof/replica-source.ts';
import { needsNoPassword } from '../../../server/protocols/redis/acl/logins.ts';
import type { Endpoint, Fields } from '../../../server/protocols/redis/cluster-view.ts';
import {
  REPLICA_USERS_VARIABLE,
  type Contact,
  type OwnRules,
  type Replication,
  type UserDigest,
  type SettingsReport,
  type Settlement,
  type SettleRequest,
} from '../../../server/protocols/redis/replication.ts';
import type { RunningServer } from '../../../server/runtime/setup.ts';
import { withOwnerAccess } from '../../serve/owner-client.ts';
import type { ConfiguredUsers } from '../configured-users.ts';
import type { Translation } from '../translate.ts';
import type { Volume } from '../volume.ts';
import { KeyRotation } from './key-rotation.ts';
import { LeadershipReturn } from './leadership-return.ts';
import { MemberKeys } from './member-keys.ts';
import { replicaCount } from './replica-config.ts';
import { ServerRole, type RoleParts } from './role.ts';
import { SharedConfig } from './shared-config.ts';
import { askMembers } from './survey.ts';

const UNKNOWN_PRIMARY: Endpoint = { host: '?', port: 0 };
const TICK_MS = 500;
/** A server with a removed password has access until the rotation is complete. */
const ROTATION_EVERY_MS = 100;
const SETTINGS_EVERY_MS = 1_000;
/** Covers an election and the hashing of the passwords. Without a quorum, probes and peers must still get a reply. */
const CONFIGURING = { delayMs: 100, timeoutMs: 5_000 } as const;
const HANDING_OVER = { delayMs: 50, timeoutMs: 3_000 } as const;

export interface ReplicaSetParts
  extends Omit<MemberParts, 'isOpen' | 'settings'>, Pick<RoleParts, 'saveCopy'> {
  readonly volume: Volume;
  /** Ends the process. */
  readonly onFatal: (error: Error) => void;
  readonly server: RunningServer;
  readonly translation: Translation;
  readonly configured: ConfiguredUsers;
  /** Whether the servers use the TLS ports of each other. */
  readonly usesTls: boolean;
  /** Whether a variable sets the cluster secret. */
  readonly hasFixedSecret?: boolean;
}

export class ReplicaSet implements Replication {
  delay: Promise<void> | null;
  readonly replicasMin: number;
  readonly replicasExpected = replicaCount(process.env) ?? undefined;
  readonly priority: number;
  readonly users = (process.env[REPLICA_USERS_VARIABLE] ?? '').split(/[\s,]+/).filter(Boolean);
  readonly role: ServerRole;
  readonly #parts: ReplicaSetParts;
  readonly #shared: SharedConfig;
  readonly #rotation: KeyRotation;
  readonly #leadership: LeadershipReturn;
  readonly #source: ReplicaSource;
  readonly #ended = new AbortController();
  #onJoined: (() => void) | null = null;
  /** Set while a restarted primary has yet to apply its configuration: the time until which commands wait even without a leader. */
  #configDeadlineMs: number | null = null;
  #configDelay: Promise<void> | null = null;

  constructor(parts: ReplicaSetParts) {
    const { server, configured, translation } = parts;
    const { replicasMin, priority } = translation.replication;
    this.#parts = parts;
    const isOpen = (): boolean => needsNoPassword(configured, server.access);
    const source = (this.#source = new ReplicaSource({ ...parts, isOpen, settings: () => this.settings }));
    this.role = new ServerRole({ ...parts, source, hasSentinels: () => this.#hasSentinels });
    this.#shared = new SharedConfig({ ...parts, member: source.member, role: this.role });
    this.#rotation = new KeyRotation({
      ...{ server, member: source.member, keys: new MemberKeys(parts.volume), replicaUsers: this.users },
      withAccess: (change) =>
        withOwnerAccess(server, (access) => {
          assert(access instanceof AccessManager, 'a client has an AccessManager');
          return change(access);
        }),
      isPrimary: () => this.role.isPrimary && translation.replication.replicaof === '',
      hasFixedSecret: parts.hasFixedSecret === true,
    });
    const isWanted = (): boolean => this.role.isPrimary && this.refusal === '' && !this.#hasSentinels;
    this.#leadership = new LeadershipReturn(source.member, isWanted);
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
  }

  get settings(): SettingsReport {
    return { keys: this.#rotation.report, ...this.#shared.report };
  }

  get ownRules(): OwnRules | null {
    return this.#shared.ownRules;
  }

  get configDelay(): Promise<void> | null {
    if (!this.#isConfiguring) return null;
    const polling = { delayMs: CONFIGURING.delayMs, clock: this.#parts.clock, ref: false };
    this.#configDelay ??= poll(() => !this.#isConfiguring, polling).then(
      () => void (this.#configDelay = null),
    );
    return this.#configDelay;
  }

  /** Without a quorum, commands must get their replies in the end. They wait again once there is a leader. */
  get #isConfiguring(): boolean {
    if (this.#configDeadlineMs === null || this.#ended.signal.aborted) return false;
    return (
      this.#parts.clock.monotonicMs() < this.#configDeadlineMs || this.#source.member.local.hasLeader === true
    );
  }

  get hasOwnFile(): boolean {
    return this.#shared.hasOwnFile;
  }

  get parameters(): Fields {
    const { primary, usesTls, announcedHost, announcedPort } = this.#parts.translation.replication;
    const address = primary === null ? '' : `${primary.host} ${primary.port}`;
    return {
      ...{ replicaof: address, slaveof: address },
      ...{ 'replica-announce-ip': announcedHost, 'replica-announce-port': announcedPort },
      'tls-replication': usesTls ? 'yes' : 'no',
    };
  }

  get digests(): UserDigest[] {
    const { server, configured } = this.#parts;
    return [...server.access.users].flatMap(([name, { password }]) => {
      const used = hashesOf(password).flatMap((hash) => configured.digests.get(hash) ?? []);
      return [...used, ...(configured.declared.get(name)?.passwords ?? [])].map(
        (digest) => [name, digest] as const,
      );
    });
  }

  async collectDigests(): Promise<UserDigest[]> {
    const responses = await askMembers<{ readonly digests?: UserDigest[] }>(
      this.#source.member,
      'redis-digests',
    );
    return [...this.digests, ...[...responses.values()].flatMap((response) => response?.digests ?? [])];
  }

  get awaitedPrimary(): Endpoint | null {
    const { member, isRefusing } = this.#source;
    const { stage, invitation } = member.record;
    if (this.role.isWithdrawn) return UNKNOWN_PRIMARY;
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
    return this.role.isPrimary || (contacts.isConfirmed && !member.hasMetPrimary);
  }

  get refusal(): string {
    return this.#source.refusal || this.role.refusal;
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
    // Its outdated users can still have the password that these keys are to shut out.
    if ((request.ask === 'join' || request.ask === 'keys') && this.#rotation.report.isAhead)
      throw invalid('it is catching up with its cluster');
    const obstacle = request.ask === 'join' ? this.#obstacleTo(contact) : '';
    if (obstacle === '') return JSON.stringify(await this.#source.answers.answer(request, contact.localHost));
    this.noteRefusal(`a replica got this reason: ${obstacle}`);
    throw invalid(obstacle);
  }

  answerWitness(text: string): string {
    const report = parseWitnessReport(orNull(() => JSON.parse(text) as unknown));
    if (report === null) throw invalid('this version of kvraft does not know the report');
    return JSON.stringify(this.#source.hearWitness(report));
  }

  /** After a failover, the Sentinels have yet to subscribe at the new master. */
  get #hasSentinels(): boolean {
    const { server } = this.#parts;
    return server.redisHost().hasSentinels() || server.local().hasWitnesses === true;
  }

  #obstacleTo({ isEncrypted }: Contact): string {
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
    const { clock } = this.#parts;
    const repeat = (delayMs: number, isDone: () => Promise<boolean>): void =>
      void poll(isDone, { delayMs, clock, signal: this.#ended.signal, ref: false }).catch(() => undefined);
    this.#source.start();
    this.#source.contacts.onFellow = ({ host, port, isPrimary }, settings) => {
      if (isPrimary) this.#source.contacts.hasOtherSettings = this.#shared.differsFrom(settings);
      if (isPrimary) this.#rotation.notePrimary(settings);
      void this.#rotation.catchUpWith({ host, port }, settings);
    };
    // Waiting would not help, and the probes of some charts accept any reply, so a rollout would leave one copy of the data unnoticed.
    this.#source.contacts.onDenied = (reason) => {
      // A restart would undo a REPLICAOF command, and make the server a second master.
      if (this.#source.member.record.stage === 'waiting' && this.role.settings.replicaof !== '')
        this.#parts.onFatal(misconfigured(`cannot join the primary: ${reason}`));
    };
    repeat(ROTATION_EVERY_MS, () => this.#rotation.tick().then(() => false));
    if (configure === null) this.#shared.noteApplied();
    else void this.#applyConfig(configure).catch(() => undefined);
    repeat(TICK_MS, async () => {
      this.#shared.record();
      await this.role.tick();
      await this.#leadership.tick();
      return false;
    });
  }

  /** Applies the configuration as soon as possible. A restarted primary sets `configDelay` meanwhile. */
  async #applyConfig(configure: () => Promise<void>): Promise<void> {
    const { member } = this.#source;
    const { clock } = this.#parts;
    const polling = { clock, signal: this.#ended.signal, ref: false };
    let isDone = false;
    const apply = async (): Promise<boolean> => (isDone ||= await this.#shared.apply(configure));
    if (this.role.isPrimary && member.record.stage === 'member') {
      const deadlineMs = (this.#configDeadlineMs = clock.monotonicMs() + CONFIGURING.timeoutMs);
      const isSettled = async (): Promise<boolean> => {
        const hasLeader = member.local.hasLeader === true;
        if ((await apply()) || !this.role.isPrimary) return true;
        // One attempt with a leader is enough. If the cluster still lacks the edited users, attempts continue until the deadline.
        return hasLeader && (this.ownRules === null || clock.monotonicMs() >= deadlineMs);
      };
      await poll(isSettled, { ...polling, delayMs: CONFIGURING.delayMs }).finally(
        () => (this.#configDeadlineMs = null),
      );
    }
    await poll(apply, { ...polling, delayMs: SETTINGS_EVERY_MS });
  }

  /**
   * Before a stop, a voter gives its vote to a spare, or with Sentinels to the only other voter. Without them, a sole voter keeps it,
   * because it is the server that the operator protects.
   */
  async handOverVote(): Promise<void> {
    const { member } = this.#source;
    this.#leadership.resetWait();
    const isDone = async (): Promise<boolean> => {
      const { electorates, connected, entries, hasLeader, hasWitnesses, serverId } = member.local;
      const voters = [...new Set(electorates.flat())];
      const isPair = hasWitnesses === true && voters.length <= 2;
      const hasHeir = entries.some(
        ({ id, copy }) =>
          copy !== true && connected.includes(id) && (isPair ? id !== serverId : !voters.includes(id)),
      );
      if ((voters.length === 1 && !isPair) || !voters.includes(serverId) || !hasHeir) return true;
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
}
