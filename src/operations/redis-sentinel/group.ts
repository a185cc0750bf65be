/** Follows the servers under one master name, and announces their changes. */
import { isIP } from 'node:net';
import type { Logger } from '../../base/logger.ts';
import { nodeClock } from '../../base/node-clock.ts';
import { ReasonLog } from '../../base/reason-log.ts';
import { pause } from '../../base/retry.ts';
import type { RedisSocket } from '../../migration/redis/redis-socket.ts';
import type { Endpoint } from '../../server/protocols/redis/cluster-view.ts';
import { nameOf } from '../../server/protocols/redis/sentinel/addresses.ts';
import { SentinelEvent, type Subject } from '../../server/protocols/redis/sentinel/events.ts';
import { SILENT_MS_MIN, Switches } from '../../server/protocols/redis/sentinel/switches.ts';
import { failureOf, type Failure } from '../redis-server/outgoing.ts';
import { Addresses } from './addresses.ts';
import {
  choose,
  isSameServer,
  isSingle,
  isWaiting,
  NO_IDENTITY,
  type Choice,
  type Observation,
} from './choice.ts';
import type { GroupConfig } from './config.ts';
import { identityIn, type GroupHint } from './hints.ts';
import { Link, type Dial } from './link.ts';
import { Probe } from './probe.ts';
import { whyNoFailover } from './tolerance.ts';
import type { Witness } from './witness.ts';

const PROBE_EVERY_MS = 500;
/** For this long after the master has failed, the servers are probed at every tick. */
const HURRY_MS = 10_000;
/** A client waits this long for another look at the address of a master that is down. */
const RECHECK_MS_MAX = 50;
const CONVERT_EVERY_MS = 2_000;
const REASONS_MAX = 5;
export const TIMEOUT_MS = 2_000;
/** While there is a master, an address that no member has named or responded at for this long is forgotten. */
export const FORGET_MS = 60_000;

export interface GroupContext {
  readonly dial: Dial;
  readonly logger: Logger;
  readonly witness: Witness;
  /** The name of this Sentinel's connections. */
  readonly clientName: string;
  readonly announcesHostnames: boolean;
  /** Sends an event to the subscribers. */
  readonly deliver: (event: SentinelEvent) => void;
  /** Called once for each event. */
  readonly onEvent: (group: Group, event: SentinelEvent) => void;
}

export interface Replica {
  /** As clients get it. */
  readonly endpoint: Endpoint;
  readonly probe: Probe;
  readonly isDown: boolean;
}

/** Suggests what to change after a failed request. */
function adviceFor({ kind, message }: Failure): string {
  if (kind === 'reset' || kind === 'tls') return '; if this lasts, check tls-replication and the TLS files';
  if (/^(NOAUTH|WRONGPASS|ERR invalid password)/.test(message))
    return '; check sentinel auth-pass and auth-user';
  return message.startsWith('NOPERM') ? '; the user of sentinel auth-user needs this command' : '';
}

const isVacant = ({ report, isRefused }: Probe): boolean => report === null && !isRefused;

/** Servers are identified by `ip:port`. Times are monotonic. */
export class Group {
  readonly config: GroupConfig;
  readonly #context: GroupContext;
  readonly #addresses: Addresses;
  readonly #probes = new Map<string, Probe>();
  readonly #switches: Switches<string>;
  readonly #reasons = new ReasonLog(nodeClock);
  #replicas = new Map<string, Replica>();
  #choice: Choice;
  /** The last master that the members have named. Null before the first, and once another service has its address. */
  #master: Endpoint | null = null;
  /** The master as clients last got it. Null until this Sentinel has clients. */
  #announced: Endpoint | null = null;
  /** The address that `#announced` stood for. */
  #announcedAt = '';
  #isMasterDown = false;
  #isMasterForeign = false;
  /** When the members last named a master, when that also responded, and when it last did not. */
  #namedMs = nodeClock.monotonicMs();
  #healthyMs = nodeClock.monotonicMs();
  #unhealthyMs = nodeClock.monotonicMs();
  /** Why each address or name gives no report, by subject. */
  readonly #failures = new Map<string, string>();
  /** The kvraft servers at configured addresses that have yet to be made replicas. */
  #singles: readonly Observation[] = [];
  #convertAtMs = 0;
  #isClosed = false;

  constructor(config: GroupConfig, hint: GroupHint | undefined, context: GroupContext) {
    this.config = config;
    this.#context = context;
    this.#switches = new Switches(context.deliver);
    this.#choice = { identity: identityIn(hint), members: [], master: null };
    this.#addresses = new Addresses([config.monitored, ...config.replicas], ({ host }, failure) => {
      this.#logFailure(host, failure && `cannot resolve ${host}: ${failure}`);
      this.#update();
    });
    for (const endpoint of hint?.servers ?? []) this.#addresses.learn(endpoint);
    this.#update();
  }

  /** Whether every known address has been tried once. */
  get hasResults(): boolean {
    return this.#addresses.haveResults && [...this.#probes.values()].every(({ hasResult }) => hasResult);
  }

  get isAnnouncing(): boolean {
    return this.#announced !== null;
  }

  /** Whether the members name a master now. */
  get hasMaster(): boolean {
    return this.#choice.master !== null;
  }

  /** What this Sentinel finds instead of a master. */
  get whyNoMaster(): string {
    const { members } = this.#choice;
    const addresses = members.map(({ address }) => address).sort();
    const reasons = [...this.#failures.values()].slice(0, REASONS_MAX);
    if (members.length > 0) reasons.unshift(`no master is known to ${addresses.join(', ')}`);
    const start = members.length > 0 ? 'The cluster has no leader' : 'This Sentinel cannot see the cluster';
    return `${start}: ${reasons.join('. ') || 'no server has responded yet'}`;
  }

  /** Why the cluster would not survive the failure of its master, or an empty string. Real Sentinels decide that for Redis. */
  get whyNoFailover(): string {
    const members = this.#choice.members.filter(({ report }) => report.hasOthers);
    const reason = whyNoFailover(
      members.map(({ address, report }) => ({
        address,
        hasVote: report.priority !== 0,
        witnessed: this.#probes.get(address)?.witnessed ?? null,
      })),
    );
    return reason && [reason, ...this.#failures.values().take(REASONS_MAX)].join('. ');
  }

  get isMasterDown(): boolean {
    return this.#isMasterDown;
  }

  /** Whether other services have all addresses, so that `master` is one of theirs. */
  get isMasterForeign(): boolean {
    return this.#isMasterForeign;
  }

  /** The master's address for clients. Until a server names one, this is the monitored address. */
  get master(): Endpoint {
    const { masterAddress } = this;
    const current = this.forClients(masterAddress);
    // The name of a master that is gone can already lead to its successor, whose start script must recognize itself.
    const isGone = this.#announcedAt === nameOf(masterAddress) && (this.masterProbe?.report ?? null) === null;
    return isGone && isIP(current.host) !== 0 ? (this.#announced ?? current) : current;
  }

  /** Like `master`, but with an IP address if that is known. */
  get masterAddress(): Endpoint {
    const { monitored } = this.config;
    return this.#master ?? this.#addresses.resolvedOf(monitored)[0] ?? monitored;
  }

  get masterProbe(): Probe | undefined {
    return this.#probes.get(nameOf(this.masterAddress));
  }

  get replicas(): Replica[] {
    return [...this.#replicas.values()];
  }

  get hint(): GroupHint {
    const { monitored } = this.config;
    const { identity } = this.#choice;
    // Redis has at least a replication id and a run id.
    const [cluster = ''] = identity.ids.length === 1 ? identity.ids : [];
    return { monitored: nameOf(monitored), cluster, identity, servers: this.#addresses.learned };
  }

  /** An address in the form that `announce-hostnames` asks for. */
  forClients(endpoint: Endpoint): Endpoint {
    const [address = endpoint] = this.#addresses.resolvedOf(endpoint);
    return this.#context.announcesHostnames ? this.#addresses.named(address) : address;
  }

  /** The servers' name for a command. */
  command(name: string): string {
    return this.config.renamed.get(name) ?? name;
  }

  open(server: Endpoint, timeoutMs: number): RedisSocket {
    return this.#context.dial(server, this.config.login, timeoutMs);
  }

  /** From now on, changes are announced. */
  beginAnnouncing(): void {
    this.#announced = this.master;
    this.#announcedAt = nameOf(this.masterAddress);
    this.announce('+monitor', 'master', { data: this.master, sentinel: null });
  }

  /** Must be called several times a second. */
  tick(): void {
    this.#addresses.tick();
    this.#update();
    const nowMs = nodeClock.monotonicMs();
    const isUrgent = !this.#isHealthy() && nowMs - this.#healthyMs < HURRY_MS;
    for (const [address, probe] of this.#probes) {
      if (probe.isDue(isUrgent ? 0 : PROBE_EVERY_MS)) void this.#ask(address, probe);
      else if (probe.silentMs >= SILENT_MS_MIN) this.#switches.provedSilent(address);
    }
    this.#switches.tick(nowMs);
    const canJoin = this.hasResults && this.#isHealthy() && this.masterProbe?.report?.cluster !== '';
    if (!canJoin || nowMs < this.#convertAtMs || this.#singles.length === 0) return;
    this.#convertAtMs = nowMs + CONVERT_EVERY_MS;
    for (const { address } of this.#singles) void this.#convert(address);
  }

  /** Asks all servers now, because the master has changed. */
  hurry(): void {
    for (const [address, probe] of this.#probes) if (probe.isDue(0)) void this.#ask(address, probe);
  }

  /** Another service can have taken the address of a master that is down since the last probe. Call this before naming it. */
  async recheck(): Promise<void> {
    const [address, probe] = [nameOf(this.masterAddress), this.masterProbe];
    if (probe?.report === null && probe.isDue(0))
      await Promise.race([this.#ask(address, probe), pause(RECHECK_MS_MAX)]);
  }

  /** Forgets the servers that are not members now. Without any, it forgets its cluster too. */
  reset(): void {
    const resetMs = nodeClock.monotonicMs();
    if (this.#choice.members.length === 0) this.#choice = { ...this.#choice, identity: NO_IDENTITY };
    this.#update();
    if (this.hasMaster) this.#addresses.forget(resetMs);
    for (const [address, { isDown }] of this.#replicas) if (isDown) this.#replicas.delete(address);
    this.#update();
    this.announce('+reset-master', 'master', { data: this.master, sentinel: null });
  }

  close(): void {
    this.#isClosed = true;
    for (const probe of this.#probes.values()) probe.close();
  }

  announce(channel: string, role: 'master' | 'slave' | 'sentinel', server: Subject): void {
    if (this.#announced === null) return;
    const master = { data: this.#announced, sentinel: null };
    const event = SentinelEvent.about(channel, role, server, this.config.name, master);
    this.#context.deliver(event);
    this.#context.onEvent(this, event);
  }

  #isHealthy(): boolean {
    const probe = this.masterProbe;
    return this.hasMaster && probe?.report?.isMaster === true && probe.silentMs < PROBE_EVERY_MS / 2;
  }

  #logFailure(subject: string, message: string): void {
    if (message === '') this.#failures.delete(subject);
    else this.#failures.set(subject, message);
    if (message === '') this.#reasons.settle(subject);
    else if (this.#reasons.shouldLog(subject, message)) this.#context.logger.warn({}, message);
  }

  async #ask(address: string, probe: Probe): Promise<void> {
    await probe.ask(this.command('info'));
    if (this.#isClosed || this.#probes.get(address) !== probe) return;
    const { failure } = probe;
    this.#logFailure(
      address,
      failure === null ? '' : `cannot ask ${address} for its role: ${failure.message}${adviceFor(failure)}`,
    );
    this.#update();
    const isVisited = ({ address: each, report }: Observation): boolean =>
      each === address && report.hasOthers;
    if (this.#choice.members.some(isVisited))
      await probe.visit(this.#context.witness, this.command('slaveof'));
  }

  /** Some deployments give no server a `replicaof`, and rely on this. A kvraft server obeys only if it has no data. */
  async #convert(address: string): Promise<void> {
    const probe = this.#probes.get(address);
    if (probe === undefined) return;
    const { host, port } = this.#addresses.named(this.masterAddress);
    const subject = `converting ${address}`;
    try {
      await probe.link.ask([[this.command('slaveof'), host, String(port)]]);
      this.#reasons.settle(subject);
      this.announce('+convert-to-slave', 'slave', { data: this.forClients(probe.endpoint), sentinel: null });
    } catch (error) {
      const message = `cannot make ${address} a replica: ${failureOf(error).message}`;
      if (this.#reasons.shouldLog(subject, message)) this.#context.logger.warn({}, message);
    }
  }

  #update(): void {
    if (this.#isClosed) return;
    const observations = this.#observe();
    const listed = observations.flatMap(({ report }) => [report.master ?? [], report.replicas].flat());
    const { identity } = this.#choice;
    const choice = choose(
      observations,
      new Set(listed.flatMap((endpoint) => this.#addresses.resolvedOf(endpoint).map(nameOf))),
      identity,
      nameOf(this.masterAddress),
    );
    // The server that responds first must not decide.
    this.#choice = this.hasResults ? choice : { ...choice, identity };
    const strangers = observations.filter(
      (each) => !choice.members.some((member) => isSameServer(member, each)),
    );
    for (const { address } of strangers) this.#addresses.disown(address);
    this.#singles = strangers.filter(
      (each) => each.isConfigured && each.report.cluster !== '' && isSingle(each),
    );
    this.#reportStrangers(strangers);
    this.#learn(observations);
    this.#matchProbes();
    this.#updateMaster(strangers);
    this.#updateReplicas();
  }

  #observe(): Observation[] {
    const { monitored, replicas } = this.config;
    return [...this.#probes].flatMap(([address, { report }]) => {
      if (report === null) return [];
      const [master] = report.master === null ? [] : this.#addresses.resolvedOf(report.master);
      const follows = master === undefined ? null : nameOf(master);
      // A name that no longer resolves vouches only for the process that it has led to.
      const isMember = this.#choice.members.some((member) => member.report.runId === report.runId);
      const isAt = (endpoint: Endpoint): boolean =>
        this.#addresses.resolvedOf(endpoint).map(nameOf).includes(address) &&
        (isMember || !this.#addresses.isStale(endpoint));
      const isConfigured = [monitored, ...replicas].some(isAt);
      return { address, report, follows, isMonitored: isAt(monitored), isConfigured };
    });
  }

  #reportStrangers(strangers: readonly Observation[]): void {
    const { members, identity } = this.#choice;
    const addresses =
      members.length === 0 && identity.ids.length > 0 ? strangers.map(({ address }) => address) : [];
    this.#logFailure(
      'strangers',
      addresses.length === 0 || !this.hasResults
        ? ''
        : `no server of ${this.config.name} responds, and those at ${addresses.sort().join(', ')} belong to another cluster; if that has replaced it, monitor the address of its master, or send SENTINEL RESET`,
    );
    const waiting = members.length === 0 ? strangers.filter(isWaiting).map(({ address }) => address) : [];
    this.#logFailure(
      'waiting',
      waiting.length === 0 || !this.hasResults
        ? ''
        : `the servers at ${waiting.sort().join(', ')} have not joined their cluster: run kvraft status there`,
    );
  }

  /** Without a master, a server outside the cluster can lead to one, but only if the configuration vouches for it. */
  #learn(observations: readonly Observation[]): void {
    const { members, identity } = this.#choice;
    const isGuide = ({ isConfigured, isMonitored }: Observation): boolean =>
      identity.ids.length === 0
        ? isConfigured
        : !this.hasMaster && isMonitored && isIP(this.config.monitored.host) === 0;
    for (const { report } of [...members, ...observations.filter(isGuide)])
      for (const endpoint of [report.master ?? [], report.replicas].flat()) this.#addresses.learn(endpoint);
    // A master does not list itself, and the monitored name can move to another server.
    for (const { address } of members) this.#addresses.learn((this.#probes.get(address) as Probe).endpoint);
    if (members.some(({ report }) => report.isMaster && report.replicas.length > 0))
      this.#addresses.forget(nodeClock.monotonicMs() - FORGET_MS);
  }

  #matchProbes(): void {
    const wanted = new Map(this.#addresses.resolved.map((endpoint) => [nameOf(endpoint), endpoint]));
    for (const [address, probe] of this.#probes) {
      if (wanted.has(address)) continue;
      probe.close();
      this.#probes.delete(address);
      this.#failures.delete(address);
    }
    for (const [address, endpoint] of wanted) {
      if (this.#probes.has(address)) continue;
      const link = new Link(() => this.open(endpoint, TIMEOUT_MS), this.#context.clientName);
      const probe = new Probe(endpoint, link);
      this.#probes.set(address, probe);
      void this.#ask(address, probe);
    }
  }

  #updateMaster(strangers: readonly Observation[]): void {
    const nowMs = nodeClock.monotonicMs();
    const former = nameOf(this.masterAddress);
    const { members, master } = this.#choice;
    const monitored = this.#addresses.resolvedOf(this.config.monitored).map(nameOf);
    const isRefused = (address: string): boolean => this.#probes.get(address)?.isRefused === true;
    // If the monitored server refuses too, the Sentinel's own password is more likely to be wrong.
    const isTaken = (address: string): boolean =>
      strangers.some((each) => each.address === address) ||
      (isRefused(address) && !monitored.some(isRefused));
    if (master !== null) this.#master = this.#probes.get(master)?.endpoint ?? this.#master;
    else if (isTaken(former)) {
      // Without a leader, clients must not reach an empty server or another service that has the last master's address.
      const vacant = monitored.some(isTaken) ? [...this.#probes.values()].find(isVacant) : undefined;
      this.#master = (this.#probes.get(members[0]?.address ?? '') ?? vacant)?.endpoint ?? null;
    }
    this.#isMasterForeign =
      master === null && this.#choice.identity.ids.length > 0 && isTaken(nameOf(this.masterAddress));
    if (master !== null) this.#namedMs = nowMs;
    if (this.#isHealthy()) this.#healthyMs = nowMs;
    else this.#unhealthyMs = nowMs;
    if (this.#announced === null) return;
    if (!this.#isMasterForeign && nameOf(this.master) !== nameOf(this.#announced))
      this.#announceSwitch(former, this.#announced);
    if (!this.#isMasterForeign) this.#announcedAt = nameOf(this.masterAddress);
    const isDown = this.#isMasterForeign || nowMs - this.#namedMs >= this.config.downAfterMs;
    if (isDown === this.#isMasterDown) return;
    this.#isMasterDown = isDown;
    this.announce(isDown ? '+sdown' : '-sdown', 'master', { data: this.master, sentinel: null });
  }

  /** ioredis and go-redis listen for `+switch-master`, and node-redis for `+sdown` and `+slave`. */
  #announceSwitch(former: string, announced: Endpoint): void {
    const from = { data: announced, sentinel: null };
    const probe = this.#probes.get(former);
    const isLost = probe === undefined || probe.report === null || probe.silentMs >= SILENT_MS_MIN;
    if (isLost && !this.#isMasterDown) this.announce('+sdown', 'master', from);
    this.#isMasterDown = false;
    this.#announced = this.master;
    const event = SentinelEvent.switchMaster(this.config.name, from, { data: this.master, sentinel: null });
    this.#switches.publish(former, event, nodeClock.monotonicMs());
    this.#context.onEvent(this, event);
    const isMember = this.#choice.members.some(({ address }) => address === former);
    if (probe !== undefined && former !== nameOf(this.masterAddress) && (isMember || isVacant(probe))) {
      this.#replicas.set(former, { endpoint: announced, probe, isDown: probe.report === null });
      this.announce('+slave', 'slave', from);
    }
  }

  /** The replicas are the other members, and those that were members until they stopped responding, unless another server has their address. */
  #updateReplicas(): void {
    const before = this.#replicas;
    this.#replicas = new Map();
    const members = new Set(this.#choice.members.map(({ address }) => address));
    for (const [address, probe] of this.#probes) {
      const known = before.get(address);
      const { report } = probe;
      if (address === nameOf(this.masterAddress)) continue;
      if (!members.has(address) && (known === undefined || !isVacant(probe))) continue;
      // A member without a leader cannot serve reads. During an election none can, and clients should keep their connections.
      const isCutOff = report?.cluster !== '' && report?.isLinkUp === false;
      const isDown =
        !members.has(address) ||
        (isCutOff && (known?.isDown === true || probe.seenMs - this.#unhealthyMs >= TIMEOUT_MS));
      const endpoint = this.forClients(probe.endpoint);
      this.#replicas.set(address, { endpoint, probe, isDown });
      const subject = { data: endpoint, sentinel: null };
      if (known === undefined) this.announce('+slave', 'slave', subject);
      if (isDown !== (known?.isDown ?? false)) this.announce(isDown ? '+sdown' : '-sdown', 'slave', subject);
    }
  }
}
