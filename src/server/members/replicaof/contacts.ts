/** A server contacts its primary, and the members that it misses. That is how it finds new addresses, and a server that has returned empty. */
import { KvraftError, messageOf } from '../../../common/errors.ts';
import { addressText } from '../../../replication/net/tcp-sockets.ts';
import type { Endpoint } from '../../protocols/redis/cluster-view.ts';
import type { ServerAt } from '../announcing.ts';
import { isEmpty, isFork } from '../joiner/decide.ts';
import { keyOf, type Joiner } from '../joiner/joiner.ts';
import type { Local, Standing } from '../joiner/standing.ts';
import type { Contact, LocalMember } from './local-member.ts';
import type { Description, Introduction } from './messages.ts';

/** The old address of a container drops all packets, so another attempt begins after this time. It also paces those that are not urgent. */
const OVERLAP_MS = 1_000;
/** While no member is missing, a contact that is refused or finds other settings is repeated this seldom. */
const CONFIRM_EVERY_MS = 10_000;
/** By then, the cluster has recorded every new address. */
const SUGGESTED_MS = 10_000;

/** Hosts have been validated, and no name consists of digits or has a colon. */
const IP_ADDRESS = /^[\d.]+$|:/;

const NO_RESPONSE = 'it has not responded yet';

interface Target extends Endpoint {
  /** The member that belongs there, if that is known. */
  readonly expected: number | undefined;
  readonly isPrimary: boolean;
}

export class Contacts {
  /** The last response at the `replicaof` address, or why there was none. */
  primary: Description | string = NO_RESPONSE;
  /** Receives the reason whenever the server at that address says that `masteruser` is not allowed to join. */
  onDenied: (reason: string) => void = () => undefined;
  /** Whether a server at the `replicaof` address has confirmed this server's cluster since the start. */
  isConfirmed = false;
  /** While this is set, the primary is asked again: it can get the same settings without ever being missed. */
  hasOtherSettings = false;
  /** Members that are at other addresses than this server has recorded. */
  learned: readonly ServerAt[];
  /** Receives the settings of each member that has responded. */
  onFellow: (target: Target, settings: Description['settings']) => void = () => undefined;
  readonly #member: LocalMember;
  readonly #joiner: Joiner;
  /** When the next attempt at each address is due. */
  readonly #dueMs = new Map<string, number>();
  #expected: readonly ServerAt[] = [];
  #troubledMs: number;
  #isClaiming = false;
  /** The addresses of primaries at which an attempt has failed, and whether that was because nothing responded. */
  readonly #failed = new Map<string, boolean>();

  constructor(member: LocalMember, joiner: Joiner) {
    this.#member = member;
    this.#joiner = joiner;
    this.learned = member.record.addresses ?? [];
    this.#troubledMs = this.#nowMs;
  }

  get #nowMs(): number {
    return this.#member.parts.clock.monotonicMs();
  }

  /** Returns false if there is nothing to do. */
  tick(own: Local): boolean {
    const nowMs = this.#nowMs;
    const targets = this.#targets(own);
    this.#endStaleReports(targets);
    if (own.hasLeader !== true) this.#troubledMs = nowMs;
    if (nowMs - this.#troubledMs > SUGGESTED_MS) this.learned = [];
    // The peer protocol needs no login, so this works even if the contact does not. It ends with the first handshake, which has the
    // member's own address: two connections to one server would replace each other.
    this.#expected = targets.flatMap(({ expected: id, host, port, isPrimary }) =>
      isPrimary && id !== undefined && own.hasLeader !== true && !own.connected.includes(id)
        ? { id, host, logPort: port, clients: [] }
        : [],
    );
    this.#suggest();
    for (const target of targets) {
      const key = keyOf(target);
      const dueMs = this.#dueMs.get(key) ?? nowMs;
      const isUrgent = own.stage === 'waiting' || isMissing(own, target.expected ?? own.serverId);
      if (nowMs < dueMs && (!isUrgent || dueMs - nowMs <= OVERLAP_MS)) continue;
      this.#dueMs.set(key, nowMs + OVERLAP_MS);
      void this.#attempt(target).then((isRefused) => {
        if (isUrgent || isRefused || this.hasOtherSettings)
          this.#dueMs.set(key, isUrgent ? 0 : this.#nowMs + CONFIRM_EVERY_MS);
      });
    }
    return targets.length > 0;
  }

  /** Call this when REPLICAOF has named another primary, or none. */
  forgetPrimary(): void {
    this.primary = NO_RESPONSE;
    this.isConfirmed = this.#member.hasMetPrimary = false;
  }

  /** Takes note of a server that has contacted this one, or its primary. */
  hear(standing: Introduction, ageMs: number, how: 'caller' | 'relayed'): void {
    const { at, serverId: id, stage } = standing;
    const address = { host: at.host, port: at.logPort };
    const own = this.#member.local;
    if (keyOf(address) === keyOf({ host: this.#member.endpoints.host, port: this.#member.endpoints.logPort }))
      return;
    this.#joiner.hear(
      `${how} ${keyOf(address)}`,
      { address, isSource: false, isCaller: how === 'caller', ...standing },
      ageMs,
    );
    if (stage === 'member' && !own.connected.includes(id) && this.#isFellow(standing, own))
      this.#learn([{ id, ...at }]);
  }

  /** No attempt ends the report of a failure if the peer connection returns first, or if REPLICAOF names another primary. */
  #endStaleReports(targets: readonly Target[]): void {
    const { primary, parts } = this.#member;
    for (const [step, isAbsent] of this.#failed) {
      const isPrimary = primary !== null && addressText(primary) === step;
      if (targets.some((target) => addressText(target) === step) || (isPrimary && !isAbsent)) continue;
      this.#failed.delete(step);
      parts.logger.succeeded('replicaof', { step });
    }
  }

  #isFellow(other: Standing, { clusterId }: Local): boolean {
    return other.clusterId === clusterId && !isFork(this.#member.parts.server.history(), other);
  }

  /** `replicaof` leads to any cluster. An inviter's address leads only to its own, because it can be another service's by now. */
  #mayFollow({ clusterId, replaces }: Standing, own: Local): boolean {
    const wanted = own.stage === 'waiting' ? own.invitedTo : own.clusterId;
    if (this.#member.parts.config.primary !== null || wanted === undefined) return true;
    return clusterId === wanted || replaces.includes(wanted);
  }

  /** Only a name is certain to belong to a member: its address can be another service's by now. */
  #targets(own: Local): Target[] {
    const { primary, record } = this.#member;
    if (own.stage === 'waiting' || own.stage === 'alone')
      return primary === null ? [] : [{ expected: undefined, isPrimary: true, ...primary }];
    const named = own.entries.flatMap(({ id, at }) =>
      at === null || id === own.serverId || IP_ADDRESS.test(at.host)
        ? []
        : { host: at.host, port: at.logPort, expected: id, isPrimary: false },
    );
    const isPrimary = (each: Endpoint): boolean => primary !== null && keyOf(each) === keyOf(primary);
    const others = named.filter((each) => !isPrimary(each) && isMissing(own, each.expected));
    if (primary === null) return others;
    const met = record.met?.address === addressText(primary) ? record.met.serverId : undefined;
    const expected = named.find(isPrimary)?.expected ?? met;
    const isSettled =
      this.isConfirmed && !this.hasOtherSettings && own.hasChangedFiles !== true && expected !== undefined;
    return isSettled && (expected === own.serverId || !isMissing(own, expected))
      ? others
      : [{ expected, isPrimary: true, ...primary }, ...others];
  }

  /** Returns whether a running server has refused it. */
  async #attempt(target: Target): Promise<boolean> {
    const member = this.#member;
    const { network, logger } = member.parts;
    const instance = { step: addressText(target) };
    try {
      using contact = await network.connect(target);
      if (member.isOver) return false;
      if (target.isPrimary) member.noteHost(contact.localHost);
      const other = await contact.ask('describe', { from: member.introduction });
      if (!member.isOver) await this.#act(target, other, contact);
      logger.succeeded('replicaof', instance);
      return false;
    } catch (error) {
      if (member.isOver) return true;
      this.#joiner.hear(keyOf(target), null);
      if (target.isPrimary) this.primary = messageOf(error);
      if (target.isPrimary && error instanceof KvraftError && error.code === 'PERMISSION_DENIED')
        this.onDenied(error.message);
      // The status reports a member that is down.
      const isAbsent = error instanceof KvraftError && error.retryable;
      if (target.isPrimary) this.#failed.set(instance.step, isAbsent);
      const { stage, hasLeader } = member.local;
      if (!target.isPrimary || stage === 'waiting' || (isAbsent && hasLeader))
        logger.succeeded('replicaof', instance);
      else logger.failed('replicaof', `replicaof ${instance.step}: ${messageOf(error)}`, instance);
      return !isAbsent;
    }
  }

  async #act(target: Target, other: Description, contact: Contact): Promise<void> {
    const member = this.#member;
    const { host, port, expected, isPrimary } = target;
    const { standing, callers = [] } = other;
    const own = member.local;
    const isSource = isPrimary && this.#mayFollow(standing, own);
    this.#joiner.hear(keyOf(target), { address: { host, port }, isSource, expected, ...standing });
    if (isPrimary) this.primary = isSource ? other : 'it belongs to another cluster';
    for (const each of callers) this.hear(each.standing, each.ageMs, 'relayed');
    if (this.#isFellow(standing, own)) this.#stay(target, other);
    this.#joiner.check();
    const hasData = own.stage !== 'alone' && !(own.isUnused && (own.hasLeader === true || isEmpty(own)));
    const isOwnAddress = expected !== undefined && standing.clusterId !== own.clusterId;
    // A server that is already waiting loses nothing, and an unused cluster can be all that it is waiting for.
    const isInvited = standing.stage === 'waiting' ? own.stage === 'member' : standing.isUnused && hasData;
    if (member.isOver || !isOwnAddress || !isInvited || standing.replaces.includes(own.clusterId)) return;
    await contact.ask('claim', { serverId: own.serverId, invitation: member.invitation });
    if (!this.#isClaiming)
      member.parts.logger.warn(
        {},
        `the server at ${addressText(target)} does not have the data of this cluster: inviting it`,
      );
    this.#isClaiming = true;
  }

  #stay(target: Target, other: Description): void {
    const member = this.#member;
    this.#isClaiming = false;
    this.#learn(other.addresses);
    this.onFellow(target, other.settings);
    if (!target.isPrimary) return;
    this.isConfirmed = true;
    member.remember({ met: { address: addressText(target), serverId: other.standing.serverId } });
    member.hasMetPrimary = other.settings.isPrimary;
  }

  #learn(addresses: readonly ServerAt[]): void {
    const kept = this.learned.filter(({ id }) => !addresses.some((each) => each.id === id));
    const { serverId } = this.#member.record;
    this.learned = [...kept, ...addresses].filter(({ id }) => id !== serverId).sort((a, b) => a.id - b.id);
    this.#troubledMs = this.#nowMs;
    this.#suggest();
  }

  #suggest(): void {
    const { stage } = this.#member.record;
    if (stage === 'member' || stage === 'joining')
      this.#member.parts.server.suggest([...this.learned, ...this.#expected]);
  }
}

const isMissing = ({ hasLeader, connected, silent = [], serverId }: Local, id: number): boolean =>
  hasLeader !== true || (id !== serverId && (!connected.includes(id) || silent.includes(id)));
