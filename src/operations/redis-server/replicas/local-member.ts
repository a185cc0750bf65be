/** One run of the server, as the other servers of its cluster see it. */
import { readFileSync } from 'node:fs';
import { isLoopback } from '../../../base/loopback.ts';
import { nodeClock } from '../../../base/node-clock.ts';
import type { FailureLog } from '../../../common/failure-log.ts';
import { messageOf } from '../../../common/errors.ts';
import { isSameEndpoints, type ServerEndpoints } from '../../../replication/net/server-address.ts';
import type { ClusterKeys } from '../../../replication/net/tcp-sockets.ts';
import type { ClusterConfig } from '../../../server/config/config.ts';
import { endpointsOf } from '../../../server/config/configured-address.ts';
import type { ServerAt } from '../../../server/members/announcing.ts';
import type { SettingsReport } from '../../../server/protocols/redis/replication.ts';
import type { RunningServer } from '../../../server/runtime/server.ts';
import { openClusterKeys } from '../../../server/security/cluster-secret.ts';
import { statusesAt } from '../../admin/peer-port.ts';
import type { Translation } from '../translate.ts';
import type { Volume } from '../volume.ts';
import type { Credentials } from './contact.ts';
import type { OwnStanding, Standing } from './decisions.ts';
import { enlist, isEnlisted, portAt, type Terms } from './enlistment.ts';
import type { MemberRecord } from './member-record.ts';
import type { Invitation } from './messages.ts';
import { endpointsAt } from './own-address.ts';

export interface MemberParts {
  readonly server: RunningServer;
  readonly config: ClusterConfig;
  readonly volume: Volume;
  readonly translation: Translation;
  readonly credentials: Credentials;
  readonly settings: SettingsReport;
  readonly logger: FailureLog;
  /** The address of this machine at the start, or null if no other server has needed it yet. */
  readonly host: string | null;
  /** Stops the server, runs `change`, and starts another run. */
  readonly restart: (change?: () => Promise<void>) => void;
}

export class LocalMember {
  readonly parts: MemberParts;
  /** Aborted when this run ends. */
  readonly ended = new AbortController();
  /** Set while the server hands its vote to another before it stops. */
  isStopping = false;
  /** Whether the server at its `replicaof` address has no `replicaof` itself. */
  hasMetPrimary = false;
  /** The last time at which it knew a leader, or that of its start. */
  heardMs = nodeClock.monotonicMs();
  #host: string | null;
  #keys: Promise<ClusterKeys> | undefined;

  constructor(parts: MemberParts) {
    this.parts = parts;
    this.#host = parts.host;
  }

  get record(): MemberRecord {
    return this.parts.volume.member;
  }

  get isOver(): boolean {
    return this.ended.signal.aborted;
  }

  get leaderlessMs(): number {
    return this.parts.server.view().hasLeader ? 0 : nodeClock.monotonicMs() - this.heardMs;
  }

  get keys(): Promise<ClusterKeys> {
    return (this.#keys ??= openClusterKeys(this.parts.config, this.parts.logger));
  }

  get endpoints(): ServerEndpoints {
    return endpointsAt(this.#host ?? 'localhost', this.parts.translation);
  }

  get terms(): Terms {
    const { priority, replicasMin } = this.parts.translation.replication;
    // Until it is a member, a server can start over, which would lose its vote.
    const copy = priority === 0 || this.isStopping || this.#returnsVote || this.record.stage !== 'member';
    return { place: this.endpoints, copy, replicasMin };
  }

  /** After a recovery, a replica has the only vote. The primary is the server that the operator protects, so it gets that back. */
  get #returnsVote(): boolean {
    const { voters, members, connected } = this.parts.server.view();
    const { serverId, met } = this.record;
    const isAlone = voters.length === 1 && voters[0] === serverId && members.length === 2;
    return isAlone && this.hasMetPrimary && met !== undefined && connected.includes(met.serverId);
  }

  get standing(): Standing {
    const { server, volume } = this.parts;
    const { stage, serverId, replaces } = this.record;
    const { clusterId, formerClusterIds } = server.view();
    const { foundedAtMs } = volume.record;
    return {
      ...{ stage: stage === 'leaving' ? 'waiting' : stage, serverId, clusterId },
      replaces: [...new Set([...replaces, ...formerClusterIds])],
      ageMs: foundedAtMs === undefined ? null : Date.now() - foundedAtMs,
      isUnused: server.version === 0,
    };
  }

  standingTowards(metServer: number | null): OwnStanding {
    const { members, hasLeader } = this.parts.server.view();
    return { ...this.standing, metServer, members, hasLeader };
  }

  /** Those of all members, with its own. */
  get addresses(): ServerAt[] {
    const own = this.record.stage === 'member' ? [{ id: this.record.serverId, ...this.endpoints }] : [];
    return [...own, ...this.parts.server.view().addresses];
  }

  get invitation(): Invitation {
    const { config, volume } = this.parts;
    const { file = null, text = '' } = config.secret ?? {};
    const { clusterId, replaces } = this.standing;
    return {
      ...{ clusterId, replaces, addresses: this.addresses, loaded: volume.record.loaded ?? null },
      secret: file === null ? text : readFileSync(file, 'utf8'),
      token: readFileSync(volume.tokenFile, 'utf8'),
    };
  }

  /** For what the server can find out again: a full disk must not keep it from its cluster. */
  remember(fields: Partial<MemberRecord>): void {
    try {
      this.parts.volume.updateMember(fields);
      this.parts.logger.succeeded('record-file', { step: 'replicas' });
    } catch (error) {
      const details = { step: 'replicas', error: messageOf(error) };
      this.parts.logger.failed('record-file', 'cannot record the state of replication', details);
    }
  }

  /** Takes the local address of a connection with another server as its own. Other machines cannot use a loopback address. */
  noteHost(host: string): void {
    const before = this.#host;
    if (host === '' || (before !== null && isLoopback(host) && !isLoopback(before))) return;
    const announced = this.endpoints;
    this.#host = host;
    this.remember({ host });
    const isMember = this.record.stage === 'member' || this.record.stage === 'joining';
    if (isMember && !isSameEndpoints(announced, this.endpoints)) this.parts.server.announce(this.endpoints);
  }

  /** Makes one attempt to bring its entry in the cluster up to date. Returns whether it is. */
  async enlist(): Promise<boolean> {
    const { server, config } = this.parts;
    const { serverId } = this.record;
    const { terms } = this;
    const [own] = config.servers;
    const entry = server.view().entries.find(({ id }) => id === serverId);
    if (own === undefined || isEnlisted(entry, terms)) return true;
    return enlist(portAt({ id: serverId, ...endpointsOf(own) }, await this.keys), serverId, terms);
  }

  /** Whether another server has a leader in this server's cluster, and so has all acknowledged writes. */
  async isClusterServing(): Promise<boolean> {
    const { clusterId, addresses } = this.parts.server.view();
    const keys = await this.keys;
    const rows = await statusesAt(addresses.map((each) => portAt(each, keys)));
    return rows.some((row) => row.up && row.clusterId === clusterId && row.leaderId !== null);
  }

  /** Makes this server the only voter of a new cluster, with all of its data. */
  async recover(): Promise<void> {
    const { server, logger } = this.parts;
    const hadVote = server.view().voters.includes(this.record.serverId);
    this.heardMs = nodeClock.monotonicMs();
    await server.recover();
    const message =
      'this server had the only copy of the data that was available, and has become the only voter';
    if (hadVote) logger.warn({}, message);
    else
      logger.failed('lost-writes', `${message}; it had no vote, so it can lack the last acknowledged writes`);
  }

  /** Refuses data commands from now on, and starts again without its data, which it `keeps` in an archive. */
  startOver(keeps: boolean, fields: Partial<MemberRecord>): void {
    if (this.isOver) return;
    const { server, volume, restart } = this.parts;
    volume.updateMember({ ...fields, stage: keeps && server.version > 0 ? 'leaving' : 'waiting' });
    restart();
  }
}
