/** A member contacts the servers that it misses. That is how it finds new addresses, and a server that has returned without its data. */
import { isIP } from 'node:net';
import { nodeClock } from '../../../base/node-clock.ts';
import { KvraftError, messageOf } from '../../../common/errors.ts';
import { addressText } from '../../../replication/net/tcp-sockets.ts';
import type { MemberView, ServerAt } from '../../../server/members/announcing.ts';
import type { Endpoint } from '../../../server/protocols/redis/cluster-view.ts';
import { invalid } from '../syntax.ts';
import { Contact } from './contact.ts';
import { recoversAlone, stepFor } from './decisions.ts';
import type { LocalMember } from './local-member.ts';
import type { Description } from './messages.ts';
import { differences } from './shared-config.ts';

/** The old address of a container drops all packets, so another attempt begins after this time. */
const OVERLAP_MS = 1_000;
/** While no member is missing, a contact that fails is repeated this seldom, as during a change of `masterauth`. */
const CONFIRM_EVERY_MS = 10_000;
/** By then, the cluster has recorded every new address. */
const SUGGESTED_MS = 10_000;

interface Target extends Endpoint {
  /** The member that belongs there, if that is known. */
  readonly serverId: number | null;
  readonly isPrimary: boolean;
}

export class Contacts {
  /** Whether a server at the `replicaof` address has confirmed this server's cluster since the start. */
  isConfirmed = false;
  readonly #member: LocalMember;
  /** When the last unfinished attempt at each address began. */
  readonly #attempts = new Map<string, number>();
  #learned: readonly ServerAt[];
  #expected: readonly ServerAt[] = [];
  #troubledMs = nodeClock.monotonicMs();
  #claimedMs: number | null = null;
  #failedMs = -Infinity;

  constructor(member: LocalMember) {
    this.#member = member;
    this.#learned = member.record.addresses ?? [];
  }

  /** Returns false if there is nothing to do. */
  tick(view: MemberView): boolean {
    const nowMs = nodeClock.monotonicMs();
    const targets = this.#targets(view);
    if (!view.hasLeader) this.#troubledMs = nowMs;
    if (nowMs - this.#troubledMs > SUGGESTED_MS) this.#learned = [];
    // The peer protocol needs no login, so this works even if the contact does not. It ends with the first handshake, which has the
    // member's own address: two connections to one server would replace each other.
    this.#expected = targets.flatMap(({ serverId: id, host, port, isPrimary }) =>
      isPrimary && id !== null && !view.hasLeader && !view.connected.includes(id)
        ? { id, host, logPort: port, clients: [] }
        : [],
    );
    this.#suggest();
    for (const target of targets) {
      const address = addressText(target);
      if (nowMs - (this.#attempts.get(address) ?? -Infinity) < OVERLAP_MS) continue;
      const isUrgent =
        !view.hasLeader || (target.serverId !== null && !view.connected.includes(target.serverId));
      if (!isUrgent && nowMs - this.#failedMs < CONFIRM_EVERY_MS) continue;
      this.#attempts.set(address, nowMs);
      void this.#attempt(target).finally(() => {
        if (this.#attempts.get(address) === nowMs) this.#attempts.delete(address);
      });
    }
    return targets.length > 0;
  }

  /** Only a name is certain to belong to a member: its address can be another service's by now. */
  #targets({ hasLeader, connected, entries }: MemberView): Target[] {
    const { met, serverId: own } = this.#member.record;
    const { primary } = this.#member.parts.translation.replication;
    const isMissing = (id: number | null): boolean => !hasLeader || id === null || !connected.includes(id);
    const named = entries.flatMap(({ id, at }) =>
      at === null || id === own || isIP(at.host) !== 0
        ? []
        : { host: at.host, port: at.logPort, serverId: id, isPrimary: false },
    );
    if (primary === null) return named.filter(({ serverId }) => isMissing(serverId));
    const isPrimary = (each: Endpoint): boolean => addressText(each) === addressText(primary);
    const serverId =
      named.find(isPrimary)?.serverId ?? (met?.address === addressText(primary) ? met.serverId : null);
    const others = named.filter((each) => !isPrimary(each) && isMissing(each.serverId));
    const isDue = !this.isConfirmed || (serverId !== own && isMissing(serverId));
    return isDue ? [{ ...primary, serverId, isPrimary: true }, ...others] : others;
  }

  async #attempt(target: Target): Promise<void> {
    const { server, credentials, logger } = this.#member.parts;
    const instance = { step: addressText(target) };
    try {
      using contact = new Contact(target, credentials);
      const other = await contact.ask('describe', {});
      if (!this.#member.isOver) await this.#act(target, other, contact);
      logger.succeeded('replicaof', instance);
    } catch (error) {
      if (this.#member.isOver) return;
      if (target.isPrimary) this.#failedMs = nodeClock.monotonicMs();
      // The status reports a member that is down.
      const isAbsent = error instanceof KvraftError && error.retryable;
      if (!target.isPrimary || (isAbsent && server.view().hasLeader)) logger.succeeded('replicaof', instance);
      else logger.failed('replicaof', `replicaof ${instance.step}: ${messageOf(error)}`, instance);
    }
  }

  async #act(target: Target, other: Description, contact: Contact): Promise<void> {
    const member = this.#member;
    const { logger } = member.parts;
    const own = member.standingTowards(target.serverId);
    const step = stepFor(own, other.standing);
    if (step === 'report')
      throw invalid(
        `it belongs to another cluster, ${other.standing.clusterId}, and this server stays in cluster ${own.clusterId}: correct replicaof, or to give up this server's data, stop it and move its directory kvraft away`,
      );
    if (step !== 'wait' && target.isPrimary) member.noteHost(contact.localHost);
    if (step === 'stay') this.#stay(target, other);
    if (step === 'claim') await this.#claim(target, contact);
    if (step !== 'follow') return;
    logger.warn({}, `the cluster of ${addressText(target)} has replaced that of this server: joining it`);
    member.startOver(true, { follows: { host: target.host, port: target.port }, invitation: undefined });
  }

  #learn(addresses: readonly ServerAt[]): void {
    this.#learned = addresses.filter(({ id }) => id !== this.#member.record.serverId);
    this.#troubledMs = nodeClock.monotonicMs();
    this.#suggest();
  }

  #suggest(): void {
    this.#member.parts.server.suggest([...this.#learned, ...this.#expected]);
  }

  #stay(target: Target, other: Description): void {
    const member = this.#member;
    const { settings, logger } = member.parts;
    const { serverId } = other.standing;
    this.#claimedMs = null;
    this.#learn(other.addresses);
    if (!target.isPrimary) return;
    this.isConfirmed = true;
    member.remember({ met: { address: addressText(target), serverId } });
    member.hasMetPrimary = other.settings.isPrimary;
    if (!other.settings.isPrimary) return;
    const names = differences(settings, other.settings);
    if (names.length === 0) return logger.applied('replicated settings');
    logger.ignoring(
      'replicated settings',
      `ignoring ${names.join(', ')} of this server, because the configuration of ${addressText(target)} applies to the whole cluster: give all servers the same`,
    );
  }

  async #claim(target: Target, contact: Contact): Promise<void> {
    const member = this.#member;
    const { logger } = member.parts;
    const { claimants, addresses } = await contact.ask('claim', {
      serverId: member.record.serverId,
      invitation: member.invitation,
    });
    const nowMs = nodeClock.monotonicMs();
    if (addresses.length > 0) this.#learn(addresses);
    if (this.#claimedMs === null)
      logger.warn(
        {},
        `the server at ${addressText(target)} does not have the data of this cluster: inviting it`,
      );
    this.#claimedMs ??= nowMs;
    const claim = { claimants, forMs: nowMs - this.#claimedMs };
    if (member.isOver || !recoversAlone(member.standingTowards(target.serverId), claim)) return;
    this.#claimedMs = null;
    await member.recover();
  }
}
