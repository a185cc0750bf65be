import { createPrng, type Prng } from '../../../base/prng.ts';
import type { Outcome } from '../../../common/errors.ts';
import type { AccessChange } from '../../../api/access-change.ts';
import type { KvStateMachine } from '../../../state/machine/machine.ts';
import type { RangePage } from '../../../state/keys/range.ts';
import { prefixEnd } from '../../../api/transaction.ts';
import type { SimRpcServer, ClientCluster } from '../rpc-server.ts';
import type { Scheduler } from '../scheduler.ts';
import type { Transcript } from '../transcript.ts';
import { makeTypedClient } from '../typed-client.ts';
import type { WorldOptions } from '../world-options.ts';
import { AccessLog } from './access-log.ts';
import { Actor, type AccessSetting } from './access-setting.ts';
import { credentialsOf, drawChange, founding, teams } from './draw-change.ts';
import type { Login } from './permissions-model.ts';
import { CHANGES, RpcMember, type MadeSessions } from './rpc-member.ts';
import { SessionlessMember } from './sessionless-member.ts';

const ADMIN = 'root';
/** The certificate name of the other typed clients, which always have all permissions. */
export const TYPED_USER = 'typed';
const RETRY_MS = 20;
const PAGE_ENTRIES_MAX = 1_000;
/** Long enough that no client stops looking for a server during a simulation. */
const CONNECT_MS_MAX = 10_000_000;
/** The first network ID of these clients. Their IDs are below those of other clients. */
const FIRST_ID = -100;

/**
 * Authenticated clients that work while an administrator changes their permissions. At the end, every request
 * is checked against the permissions in force at its position in the log.
 */
export class NamedClients {
  readonly counts = { ok: 0, failed: 0, unknown: 0, undecided: 0 };
  readonly #cluster: ClientCluster;
  readonly #scheduler: Scheduler;
  readonly #servers: readonly SimRpcServer[];
  readonly #setting: AccessSetting;
  readonly #sessions: MadeSessions = [];
  /** Clients that start once their users exist. */
  readonly #later: RpcMember[] = [];

  constructor(
    cluster: ClientCluster,
    servers: readonly SimRpcServer[],
    scheduler: Scheduler,
    world: WorldOptions,
    prng: Prng,
    transcript: Transcript,
  ) {
    this.#cluster = cluster;
    this.#scheduler = scheduler;
    this.#servers = servers;
    const members = Array.from({ length: world.namedClients }, (_, at) => loginOf(`m${at}`, at));
    this.#setting = {
      log: new AccessLog(() => scheduler.nowMs),
      ...{ world, transcript, members, isOver: false, isFounded: false, pending: 0 },
      ended: (fate) => this.#count(fate),
    };
    if (members.length === 0) return;
    const fork = (): Prng => createPrng(prng.uint32());
    members.forEach((identity, at) => this.#join(new Actor(identity.user, identity, fork()), at % 2 === 0));
    const admin = this.#rpcMember(new Actor(ADMIN, { by: 'certificate', user: ADMIN }, fork()));
    admin.begin();
    // Until this point no users exist, so requests in flight are anonymous.
    scheduler.schedule(prng.float() * world.faultMs * 0.7, () =>
      this.#govern(admin, founding([ADMIN, TYPED_USER], members), fork()),
    );
  }

  stop(): void {
    this.#setting.isOver = true;
  }

  get isIdle(): boolean {
    return this.#setting.pending === 0;
  }

  check(): string | null {
    const machine = this.#cluster.leader()?.open?.machine;
    return machine === undefined ? null : this.#setting.log.check(keysOf(machine));
  }

  #count(fate: 'ok' | Outcome): void {
    this.counts[fate === 'not-applied' ? 'failed' : fate]++;
  }

  #join(actor: Actor, isTyped: boolean): void {
    if (!isTyped) return new SessionlessMember(this.#setting, actor, this.#scheduler, this.#servers).next();
    const member = this.#rpcMember(actor);
    // A client with unknown credentials backs off, so start it only once its user exists.
    if (actor.identity.by === 'certificate') member.begin();
    else this.#later.push(member);
  }

  #rpcMember(actor: Actor): RpcMember {
    const { identity } = actor;
    const client = makeTypedClient({
      id: FIRST_ID - this.#setting.members.findIndex(({ user }) => user === identity.user),
      network: this.#cluster.network,
      scheduler: this.#scheduler,
      prng: actor.prng,
      skew: { rate: 1, wallOffsetMs: 0 },
      servers: this.#servers,
      connectTimeoutMs: CONNECT_MS_MAX,
      ...(identity.by === 'certificate' && { certificate: identity.user }),
      credentials: credentialsOf(identity),
    });
    return new RpcMember(this.#setting, actor, client, this.#sessions);
  }

  /** Applies permission changes one at a time: those in `first`, then random ones. */
  #govern(admin: RpcMember, first: readonly AccessChange[], prng: Prng): void {
    const { world, members } = this.#setting;
    const [next = drawChange(prng, members), ...rest] = first;
    if (first.length === 0) {
      this.#setting.isFounded = true;
      for (const member of this.#later.splice(0)) member.begin();
    }
    const waitMs = first.length === 0 ? prng.float() * world.thinkMsMax * 4 : 0;
    this.#scheduler.schedule(waitMs, () => {
      if (this.#setting.isOver) return;
      admin.change(next, (isDone) => {
        if (isDone) return this.#govern(admin, rest, prng);
        // Retry: the cluster version may not support users yet.
        this.#scheduler.schedule(RETRY_MS, () => this.#govern(admin, first, prng));
      });
    });
  }
}

function loginOf(user: string, at: number): Login {
  switch (at % 3) {
    case 0:
      return { by: 'certificate', user };
    case 1:
      return { by: 'password', user, password: `secret${at}` };
    default:
      return { by: 'token', user, token: `t${at}` };
  }
}

/** Returns the versions of all keys that these clients created. */
function keysOf(machine: KvStateMachine): Map<string, number> {
  const found = new Map<string, number>();
  for (const prefix of [...teams, CHANGES]) {
    const query = { end: prefixEnd(prefix), limit: PAGE_ENTRIES_MAX, bytesMax: Infinity, keysOnly: true };
    for (let start: string | null = prefix; start !== null;) {
      const { entries, next }: RangePage = machine.range({ start, ...query });
      for (const { key, record } of entries) found.set(key, record.version);
      start = next;
    }
  }
  return found;
}
