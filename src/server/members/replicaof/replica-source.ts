/** The joiner's source for `redis-server`, whose servers find each other by `replicaof` (docs/adr/0083-replicaof-joins-a-cluster.md). */
import type { Timer } from '../../../base/clock.ts';
import { invalid, messageOf } from '../../../common/errors.ts';
import { addressText } from '../../../replication/net/tcp-sockets.ts';
import type { WitnessReply, WitnessReport } from '../../../replication/replica/members/witnesses.ts';
import type { Endpoint } from '../../protocols/redis/cluster-view.ts';
import {
  LOADING_CLUSTER,
  type Settlement,
  type SettleRequest,
  type Successor,
} from '../../protocols/redis/replication.ts';
import type { ServerAt } from '../announcing.ts';
import { askToJoin } from '../joiner/admission.ts';
import { isJoinOverdue, type Decision, type Permissions, type Rebuild } from '../joiner/decide.ts';
import { Joiner, keyOf, type Source } from '../joiner/joiner.ts';
import type { Answer, Holdings, Local } from '../joiner/standing.ts';
import { Answers } from './answers.ts';
import { ChangedFiles } from './changed-files.ts';
import { describeConflict, describeInvitation, textOf, type Described } from './conflicts.ts';
import { Contacts } from './contacts.ts';
import { LocalMember, type MemberParts } from './local-member.ts';
import { prepareToJoin } from './member-record.ts';
import type { Invitation } from './messages.ts';
import { delayMs, missingReplicas, REPLICAS_VARIABLE } from './replica-wait.ts';

const TICK_MS = { settled: 500, searching: 200, joining: 50 } as const;
/** After this long without a majority, the log says what to do. */
const OUTAGE_MS = 10_000;
/** If all voters refuse, the leadership goes round no faster than this. */
const HAND_OVER_EVERY_MS = 5_000;

const NO_REPLICAS =
  'NOREPLICAS This server has no data, and waits for the replicas of min-replicas-to-write.';

const endpointOf = ({ host, logPort: port }: Pick<ServerAt, 'host' | 'logPort'>): Endpoint => ({
  host,
  port,
});

export class ReplicaSource implements Source {
  readonly permissions: Permissions;
  readonly member: LocalMember;
  readonly contacts: Contacts;
  readonly answers: Answers;
  /** Whether data commands wait. Once it is false, it stays so. */
  isDelaying = true;
  /** Called when `isDelaying` has become false, and when the server has received the state of its cluster. */
  onChange: () => void = () => undefined;
  readonly #parts: MemberParts;
  readonly #joiner: Joiner;
  readonly #files: ChangedFiles;
  #decision: Decision = { step: 'stay' };
  #conflict: Described | null = null;
  #refusal = '';
  /** Why the last attempt to join has failed. */
  #obstacle = '';
  #timer: Timer | null = null;
  #startedMs = Infinity;
  /** The last time at which the server knew a leader. */
  #ledMs = 0;
  #hasLoggedOutage = false;
  #handOverMs = 0;
  #isEnlisting = false;
  #isSuspended = false;

  constructor(parts: MemberParts) {
    this.#parts = parts;
    this.permissions = {
      rejoins: true,
      rebuilds: true,
      recovers: true,
      followsOnly: parts.config.primary !== null,
    };
    const member = (this.member = new LocalMember(parts));
    const joiner = (this.#joiner = new Joiner(parts.clock, parts.network.askPeer, this));
    const contacts = (this.contacts = new Contacts(member, joiner));
    this.answers = new Answers({ member, joiner, contacts, whyClosed: () => this.#whyClosed });
    this.#files = new ChangedFiles(parts.files);
  }

  /** Call this when the Redis ports are open, and any load is complete. */
  start(): void {
    this.#startedMs = this.#ledMs = this.#parts.clock.monotonicMs();
    this.#joiner.hurry();
    this.#tick();
  }

  stop(): void {
    this.member.isOver = true;
    this.#joiner.stop();
    this.#timer?.cancel();
  }

  /** The error for every command that uses data, with its code, or an empty string. */
  get refusal(): string {
    return this.member.isOver && this.#decision.step === 'rebuild' ? LOADING_CLUSTER : this.#refusal;
  }

  /** Suspends the joiner for good. The server can still start another run. */
  leave(): void {
    this.#isSuspended = true;
  }

  /** Whether Redis's files can have writes that the cluster lacks. */
  get hasChangedFiles(): boolean {
    return this.#files.difference !== '';
  }

  /** Whether the server keeps data that it does not serve. */
  get isRefusing(): boolean {
    return this.#decision.step === 'refuse';
  }

  /** Answers a Sentinel. Its grant settles only a conflict that comes from the lack of a leader. Throws `INVALID_ARGUMENT`. */
  hearWitness(report: WitnessReport): WitnessReply {
    const { member } = this;
    if (member.isOver || this.#isSuspended) throw invalid('it is restarting');
    const decision = this.#decision;
    const wouldServe =
      decision.step === 'stay' ||
      (decision.step === 'refuse' && ['lost-majority', 'other-cluster'].includes(decision.conflict));
    const isWilling = wouldServe && member.record.stage === 'member' && !member.isStopping;
    return this.#parts.server.hearWitness(report, isWilling && this.#files.difference === '');
  }

  /** Describes what `kvraft settle` would do. If the request names that conflict, it also begins to do it. */
  async settle({ conflict: confirmed, loadsFiles, successor }: SettleRequest): Promise<Settlement> {
    const { member } = this;
    const { files, config, volume, logger } = this.#parts;
    if (successor !== undefined) this.#hearChoice(successor);
    this.#joiner.check();
    const { cause = '', remedy = '', gives = null } = member.isOver ? {} : (this.#conflict ?? {});
    const { rival } = 'rival' in this.#decision ? this.#decision : {};
    const canLoadFiles = gives === 'files' && config.primary === null && member.record.stage === 'member';
    const conflict = [gives, member.local.clusterId, rival?.clusterId].join();
    const changedFiles = this.#files.difference === '' ? [] : files.changed;
    const { keys: own = null, hasPendingEntries } = member.local;
    const keys = { own, other: this.#keysOf(rival) ?? null, hasPendingEntries };
    const settlement = { conflict, cause, remedy, gives, canLoadFiles, changedFiles, keys };
    if (confirmed === undefined) return settlement;
    if (confirmed !== conflict || gives === null || (loadsFiles === true && !canLoadFiles))
      throw invalid('the situation of the server has changed: repeat the command');
    logger.warn({ gives: loadsFiles === true ? 'cluster' : gives }, 'an operator has settled the conflict');
    if (loadsFiles === true) member.restart(() => files.choose());
    else if (gives === 'invitation')
      member.restart(() => volume.updateMember({ invitation: undefined, follows: undefined }));
    else {
      await this.#files.dismiss(gives === 'files');
      if (gives === 'data')
        await this.rebuild(
          { step: 'rebuild', reason: 'superseded', successor: rival, keeps: true },
          () => true,
        );
    }
    this.#joiner.check();
    return settlement;
  }

  /** Only the running command discards data. A record of it would also discard what this cluster acknowledges days later. */
  #hearChoice({ replaces, host, port, ...standing }: Successor): void {
    if (replaces !== this.member.local.clusterId) return;
    const facts = { stage: 'member', isUnused: false, isSource: false, isChosen: true } as const;
    this.#joiner.hear('command', { replaces: [replaces], address: { host, port }, ...facts, ...standing });
  }

  /** Only an answer at the Redis port has the number. */
  #keysOf(rival: Answer | undefined): number | undefined {
    const { local } = this.member;
    const isRival = (each: Answer): boolean =>
      each.clusterId === rival?.clusterId && each.serverId === rival.serverId && each.keys !== undefined;
    return this.#joiner.answers(local).find(({ answer }) => isRival(answer))?.answer.keys;
  }

  local(): Local | null {
    if (this.member.isOver || this.#isSuspended || this.#startedMs === Infinity) return null;
    const own = this.member.local;
    const { difference } = this.#files;
    // A placeholder serves nothing anyway, and compares its files before it joins.
    const hasChangedFiles = own.stage === 'waiting' ? (difference ?? '') !== '' : difference !== '';
    const isOutageLasting =
      own.hasLeader !== true && this.#parts.clock.monotonicMs() - this.#ledMs > OUTAGE_MS;
    return { hasChangedFiles, isOutageLasting, ...own };
  }

  timeline(): Local['timeline'] {
    return this.#parts.server.history().timeline;
  }

  addresses(own: Local): readonly Endpoint[] {
    const isSettled =
      own.stage === 'alone' || own.stage === 'waiting' || (own.hasLeader === true && own.doubt === null);
    if (isSettled) return [];
    const { primary } = this.member;
    // An older copy does not know the later members.
    const reported = this.#joiner
      .answers(own)
      .flatMap(({ answer }) => (answer.clusterId === own.clusterId ? (answer.roster?.entries ?? []) : []))
      .flatMap(({ id, at }) => (id === own.serverId ? [] : (at ?? [])));
    return [...this.#parts.server.candidates(), ...this.contacts.learned, ...reported]
      .map(endpointOf)
      .concat(primary ?? []);
  }

  /** An address in the record can be another cluster's by now. */
  isSource(): boolean {
    return false;
  }

  report(decision: Decision, own: Local): void {
    const { config, clock, logger } = this.#parts;
    this.#decision = decision;
    const isOverdue = clock.monotonicMs() - this.#startedMs > OUTAGE_MS;
    const obstacle = this.#obstacle || (isOverdue && own.stage === 'waiting' ? this.#whyWaiting : '');
    const isInvited =
      decision.step !== 'refuse' && own.stage === 'waiting' && config.primary === null && obstacle !== '';
    this.#conflict =
      describeConflict(decision, own, this.#filesText) ??
      (isInvited ? describeInvitation(obstacle, this.#inviterOf(own)) : null);
    const conflict = this.#conflict === null ? '' : textOf(this.#conflict);
    const task = conflict === '' || isInvited ? null : decision.step === 'refuse' ? 'refusing' : 'conflict';
    for (const each of ['conflict', 'refusing'] as const)
      if (each === task) logger.failed(each, conflict);
      else logger.succeeded(each);
    const missing = missingReplicas(own, config.wait, this.answers.applicants);
    const reason =
      own.stage === 'waiting' ? conflict || this.#whyWaiting : missing && `this server ${missing}`;
    const isWaiting = reason !== '' && decision.step !== 'refuse';
    if (isWaiting && missing === '') logger.failed('replicaof', reason);
    else logger.succeeded('replicaof');
    if (isWaiting && missing !== '') logger.failed('replica-wait', reason);
    else logger.succeeded('replica-wait');
    this.#refusal = this.#refusalFor(own, decision.step === 'refuse' ? conflict : reason).replace(
      /\s+/g,
      ' ',
    );
    if (this.isDelaying && decision.step !== 'rebuild' && decision.step !== 'found') this.#checkDelay(own);
  }

  /** A server with data that keeps inviting this one. */
  #inviterOf(own: Local): Answer | undefined {
    return this.#joiner
      .answers(own)
      .map(({ answer }) => answer)
      .find(
        ({ clusterId, stage, isUnused }) => clusterId === own.invitedTo && stage === 'member' && !isUnused,
      );
  }

  #checkDelay(own: Local): void {
    const { config, clock, logger } = this.#parts;
    const { msMin, msMax } = config.wait;
    const uptimeMs = clock.monotonicMs() - this.#startedMs;
    this.isDelaying = delayMs(own, config.wait, uptimeMs, this.answers.applicants) > 0;
    if (!this.isDelaying) {
      logger.succeeded('replica-wait', { step: 'delay' });
      this.onChange();
    } else if (own.stage === 'alone' && msMax > msMin) {
      const message = `this server has no data, and has settings for replication, so data commands wait up to ${msMax / 1_000} s for a replica: set ${REPLICAS_VARIABLE} to the number of its replicas`;
      logger.failed('replica-wait', message, { step: 'delay' });
    }
  }

  onOutcome(error: unknown): void {
    const { logger } = this.#parts;
    if (this.member.record.stage === 'waiting') this.#obstacle = error === null ? '' : messageOf(error);
    else if (error === null) logger.succeeded('replicaof', { step: 'membership' });
    else logger.failed('replicaof', messageOf(error), { step: 'membership' });
  }

  async join(inviter: Answer | undefined): Promise<void> {
    const { member } = this;
    const reasons: string[] = [];
    const note = (what: string) => (error: unknown) =>
      void reasons.push(`cannot join ${what}: ${messageOf(error)}`);
    const fresh =
      inviter && (await this.#askForInvitation(inviter).catch(note(addressText(inviter.address))));
    const invitation = fresh ?? member.record.invitation;
    if (invitation !== undefined && !member.isOver)
      await this.#useInvitation(invitation).catch(note('its cluster'));
    if (reasons.length > 0) throw invalid(reasons.join('; '));
  }

  async rebuild(
    { reason, successor, keeps }: Rebuild,
    isStillSafe: (holdings: Holdings) => boolean,
  ): Promise<void> {
    const { member } = this;
    const { server, volume, logger } = this.#parts;
    const { clusterId, doubt } = member.local;
    // Only the clusters of one lineage have the same secret.
    const isRelated =
      successor === undefined
        ? doubt !== null
        : successor.clusterId === clusterId || successor.replaces.includes(clusterId);
    const { clusterId: target = clusterId, replaces = [] } = successor ?? {};
    const invitation = isRelated ? { ...member.invitation, clusterId: target, replaces } : this.answers.claim;
    // A placeholder that keeps its invitation says why it cannot join, and an operator can then give that cluster up.
    const isRetry = reason === 'stalled';
    const fields = isRetry ? {} : { invitation, follows: successor?.address, host: member.host };
    const destination = successor === undefined ? 'its primary' : addressText(successor.address);
    logger.warn({ clusterId: target }, `${REASONS[reason]}: joining ${isRetry ? 'again' : destination}`);
    member.restart(() => {
      const holdings = server.local();
      if (!isStillSafe(holdings)) return;
      volume.updateMember({
        stage: keeps && (!holdings.isUnused || holdings.hasPendingEntries) ? 'leaving' : 'waiting',
        ...fields,
      });
    });
  }

  async found(): Promise<void> {
    const { server, config, logger } = this.#parts;
    this.#isSuspended = true;
    await server.recover().finally(() => (this.#isSuspended = false));
    const message =
      'most voters have lost their data, so this server has become the only voter of a new cluster';
    if (config.isCache) logger.failed('lost-writes', `${message}; the cache can lack its last writes`);
    else logger.warn({}, message);
  }

  get #filesText(): string {
    const { changed } = this.#parts.files;
    const { difference } = this.#files;
    const cause = `the Redis files of this server (${changed.join(', ')}) can have writes that the cluster lacks`;
    return difference === null ? cause : `${cause}, because ${difference}`;
  }

  get #whyWaiting(): string {
    const { primary: target } = this.member;
    const { primary } = this.contacts;
    if (this.#decision.step === 'join' && this.#obstacle !== '') return this.#obstacle;
    if (target === null || this.#decision.step === 'join') return '';
    const start = `cannot join ${addressText(target)}`;
    if (typeof primary === 'string') return `${start}: ${primary}`;
    const remedy = primary.settings.isPrimary
      ? 'run kvraft status there'
      : 'check that one server has no replicaof';
    return `${start}: it has not joined a cluster itself: if this lasts, ${remedy}`;
  }

  get #whyClosed(): string {
    const { config } = this.#parts;
    const own = this.member.local;
    if (this.#decision.step !== 'stay') return 'it does not serve its data: run kvraft status there';
    const missing = missingReplicas(own, config.wait, this.answers.applicants);
    if (missing !== '') return `it ${missing}`;
    return this.isDelaying && own.stage === 'alone' ? 'it has only just started' : '';
  }

  #refusalFor(own: Local, reason: string): string {
    if (own.stage === 'joining' && reason === '') return LOADING_CLUSTER;
    if (own.stage === 'waiting')
      return `MASTERDOWN This server has not joined its cluster: ${reason || 'it is asking to'}`;
    if (reason !== '') return `MASTERDOWN ${sentence(reason)}`;
    return own.isUnused && own.connected.length < this.#parts.config.replicasMin ? NO_REPLICAS : '';
  }

  #tick(): void {
    const { clock, config } = this.#parts;
    const own = this.local();
    const isSearching = own !== null && this.contacts.tick(own);
    if (own !== null) this.#maintain(own);
    this.#joiner.check();
    if (this.member.isOver) return;
    const isBusy = isSearching || this.#refusal !== '' || (this.isDelaying && own?.stage !== 'member');
    // A leader notices a silent member after two election timeouts, and must then reach its address within `CONTACT_MS`.
    const isWatching = own?.isLeader === true && own.members.length > 1;
    const tickMs =
      own?.stage === 'joining' || (this.isDelaying && !isBusy)
        ? TICK_MS.joining
        : isBusy || isWatching
          ? TICK_MS.searching
          : TICK_MS.settled;
    const leftMs = config.wait.msMin - (clock.monotonicMs() - this.#startedMs);
    this.#timer = clock.setTimer(leftMs > 0 ? Math.min(leftMs, tickMs) : tickMs, () => this.#tick());
  }

  #maintain(own: Local): void {
    const { member } = this;
    const { logger } = this.#parts;
    const { primary } = this.contacts;
    if (own.hasChangedFiles === true && typeof primary !== 'string')
      if (own.stage === 'waiting' || primary.standing.clusterId === own.clusterId)
        void this.#files.compareWith(primary.loaded);
    if (own.stage === 'joining') this.#completeJoin(own);
    this.#watchOutage(own);
    if (own.stage !== 'member') return;
    // A load or a recovery has replaced the cluster, or a crash has undone a load that was about to.
    const { clusterId = '', replaces } = member.record;
    if (own.clusterId !== '' && (own.clusterId !== clusterId || replaces.includes(clusterId)))
      member.remember({ clusterId: own.clusterId, replaces: own.replaces });
    // It has followed another server only to join.
    if (member.primary === null && member.record.met !== undefined) member.remember({ met: undefined });
    if (own.isLeader && this.isRefusing) this.#handOver(own);
    if (own.hasLeader !== true || this.#isEnlisting) return;
    // An attempt can take seconds, which must not delay a claim. The next tick repeats one that has failed.
    this.#isEnlisting = true;
    void member
      .enlist()
      .catch((error: unknown) => logger.debug({}, `cannot update this server's entry: ${messageOf(error)}`))
      .finally(() => (this.#isEnlisting = false));
  }

  /** Sentinels and clients look for the leader, so that must be a server which serves. The next one may refuse too, and passes it on. */
  #handOver({ electorates: [voters = []], connected, entries, serverId }: Local): void {
    const { clock, network } = this.#parts;
    const canLead = (id: number): boolean => !entries.some((each) => each.id === id && each.copy === true);
    const others = voters.filter((id) => connected.includes(id) && canLead(id)).sort((a, b) => a - b);
    const server = others.find((id) => id > serverId) ?? others[0];
    if (server === undefined || clock.monotonicMs() < this.#handOverMs) return;
    this.#handOverMs = clock.monotonicMs() + HAND_OVER_EVERY_MS;
    network.askSelf({ ask: 'change-members', change: { kind: 'transfer', server } }).catch(() => undefined);
  }

  #completeJoin({ entries, serverId }: Local): void {
    // The leader records the address after the admission, so the state has all that precedes it.
    if (!entries.some(({ id, at }) => id === serverId && at !== null)) return;
    const done = { joins: undefined, addresses: undefined, invitation: undefined, follows: undefined };
    this.member.remember({ stage: 'member', ...done });
    if (this.member.record.stage !== 'member') return;
    this.#parts.logger.info({}, `this server has the data of its cluster, and is server ${serverId}`);
    this.onChange();
  }

  /** Scaling down to one server is routine with Redis, so its operator does not expect an outage. */
  #watchOutage(own: Local): void {
    const { clock, logger } = this.#parts;
    const { hasLeader, isOutageLasting, electorates, connected, serverId } = own;
    if (hasLeader === true) {
      this.#ledMs = clock.monotonicMs();
      this.#hasLoggedOutage = false;
    }
    if (isOutageLasting !== true || this.#hasLoggedOutage || this.isRefusing) return;
    // Such a server has nothing to recover, and asks for admission again by itself.
    if (isJoinOverdue(own)) return;
    // This can be empty, because a voter that distrusts its log stays connected.
    const missing = [...new Set(electorates.flat())].filter(
      (id) => id !== serverId && !connected.includes(id),
    );
    this.#hasLoggedOutage = true;
    logger.error(
      { missing },
      `the cluster cannot serve without a majority of its voters: start the missing ones, or if they are gone for good, run kvraft recover ${serverId} in this server's container or directory`,
    );
  }

  async #askForInvitation({ address, serverId }: Answer): Promise<Invitation | undefined> {
    const { member } = this;
    const { network, config } = this.#parts;
    const { primary } = this.contacts;
    if (typeof primary === 'string') return undefined;
    if (config.needsPassword && primary.isOpen)
      throw invalid(
        "it has no password, and its users would replace this server's: give both the same requirepass",
      );
    await this.#files.compareWith(primary.loaded);
    using contact = await network.connect(address);
    if (this.#files.difference !== '')
      return void (await contact.ask('refuse', { host: member.endpoints.host, reason: this.#filesText }));
    const invitation = await contact.ask('join', {
      endpoints: member.endpoints,
      run: member.local.clusterId,
    });
    if (config.primary !== null) member.remember({ met: { address: addressText(address), serverId } });
    return invitation;
  }

  async #useInvitation(invitation: Invitation): Promise<void> {
    const { member } = this;
    const { network, volume, settings, logger } = this.#parts;
    if (this.#files.difference === null) await this.#files.compareWith(invitation.loaded);
    if (this.#files.difference !== '') return;
    // The members can have moved since the invitation.
    const moved = this.#joiner
      .answers(member.local)
      .flatMap(({ answer }) => (answer.clusterId === invitation.clusterId ? answer.address : []));
    const all = [
      ...invitation.addresses.map(endpointOf),
      ...moved,
      ...(member.record.follows ? [member.record.follows] : []),
    ];
    const admission = await askToJoin({
      addresses: [...new Map(all.map((each) => [keyOf(each), each])).values()],
      ask: (address, request) => network.askPeer(address, request, invitation.secret),
      serverId: null,
      entry: (server) => member.entryAs(server, true),
      isOwnHost: () => true,
      replaced: invitation.replaces,
    });
    if (admission === null || member.isOver) return;
    logger.info(
      { clusterId: admission.joins.clusterId },
      `joining the cluster as server ${admission.serverId}`,
    );
    member.remember({ invitation, settings: settings().digests });
    member.restart(() => prepareToJoin(volume, invitation, admission));
  }
}

const REASONS: Readonly<Record<Rebuild['reason'], string>> = {
  unused: 'this server has no data, and belongs to another cluster',
  stalled: 'this server has no data, and no leader has sent it any',
  removed: "the cluster no longer accepts this server's data",
  superseded: "another cluster has replaced this server's",
  cache: "another cluster has replaced this server's cache",
};

const sentence = (text: string): string => text.charAt(0).toUpperCase() + text.slice(1);
