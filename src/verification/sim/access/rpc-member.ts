import type { KvraftError } from '../../../common/errors.ts';
import type { ClientCore } from '../../../client/core.ts';
import type { CallOutcome } from '../../../client/pending-call.ts';
import { type AccessChange } from '../../../api/access-change.ts';
import type { Op } from '../../../api/ops.ts';
import { parseReply, type RpcRangePage, type RpcWatchPage } from '../../../api/rpc/rpc-replies.ts';
import { prefixEnd, type RpcRequest } from '../../../api/rpc/rpc-requests.ts';
import { SimFailure } from '../failure.ts';
import type { TypedClient } from '../typed-client.ts';
import type { Span } from './access-log.ts';
import { isAccessError, making, type AccessSetting, type Actor } from './access-setting.ts';
import { drawChange } from './draw-change.ts';
import type { Login, PermissionsModel } from './permissions-model.ts';

/** The prefix of the key that is written along with each permission change. */
export const CHANGES = 'rights/';
const WATCHED_VERSIONS = 5;
const PAGE_ENTRIES_MAX = 100;

/** A session that a client has created but does not use. */
interface MadeSession {
  readonly id: number;
  readonly owner: Login;
  readonly madeIn: Span;
  batches: number;
}

/** The sessions that other clients try to write in. */
export type MadeSessions = MadeSession[];

/** A user with a typed client, who attempts both allowed and forbidden requests. */
export class RpcMember {
  readonly #setting: AccessSetting;
  readonly #actor: Actor;
  readonly #client: TypedClient;
  readonly #sessions: MadeSessions;
  /** The current connection, and a permission change that is known to precede its authentication. */
  #entry: { readonly link: ClientCore['link']; readonly since: number } = { link: null, since: 0 };
  /** The latest acknowledged permission change at the time of this client's previous operation. */
  #lastAcknowledgedVersion = 0;

  constructor(setting: AccessSetting, actor: Actor, client: TypedClient, sessions: MadeSessions) {
    this.#setting = setting;
    this.#actor = actor;
    this.#client = client;
    this.#sessions = sessions;
  }

  begin(): void {
    this.#client.core.start((error) => {
      // A client whose user does not exist yet retries.
      if (error !== null && !isAccessError(error))
        throw new SimFailure(`an authenticated client cannot connect: ${error.message}`);
    });
    this.#next();
  }

  /** Changes permissions with a command that also creates a key. */
  change(change: AccessChange, done: (isDone: boolean) => void): void {
    const key = this.#actor.newKey(CHANGES);
    const op = { op: 'access', change } as const;
    const isAllowed = (permissions: PermissionsModel): boolean =>
      permissions.mayChange(this.#actor.identity, change);
    this.#setting.transcript.add(`${this.#actor.name} requests ${JSON.stringify(change)}`);
    this.#write(key, [making(key), op], isAllowed, done, change);
  }

  #next(): void {
    const { world } = this.#setting;
    this.#client.process.after(0.1 + this.#actor.prng.float() * world.thinkMsMax, () => {
      if (!this.#setting.isOver) this.#operate(() => this.#next());
    });
  }

  #operate(done: () => void): void {
    const { prng, identity } = this.#actor;
    const { link } = this.#client.core;
    if (link !== this.#entry.link) this.#entry = { link, since: this.#lastAcknowledgedVersion };
    this.#lastAcknowledgedVersion = this.#setting.log.acknowledgedVersion;
    switch (prng.below(10)) {
      case 0:
      case 1:
        return this.#get(done);
      case 2:
        return this.#range(done);
      case 3:
        return this.#watch(done);
      case 4:
        return this.#makeSession(done);
      case 5:
      case 6:
        return this.#steal(done);
      case 7:
        if (!this.#setting.isFounded) return done();
        return this.change(drawChange(prng, this.#setting.members), done);
      default: {
        const key = this.#actor.newKey();
        return this.#write(
          key,
          [making(key)],
          (permissions) => permissions.may(identity, 'write', key),
          done,
        );
      }
    }
  }

  #write(
    key: string,
    ops: readonly Op[],
    isAllowed: (permissions: PermissionsModel) => boolean,
    done: (isDone: boolean) => void,
    change: AccessChange | null = null,
  ): void {
    const { log } = this.#setting;
    const { name } = this.#actor;
    log.writes(key, isAllowed, change);
    const end = this.#begin();
    const request = { ops, atomic: false, fence: null, deadlineMs: this.#deadlineMs() };
    this.#client.core.write(request, (outcome) => {
      const span = end(outcome);
      if (outcome.ok) {
        const [made] = outcome.value;
        if (made?.status !== 'ok')
          throw new SimFailure(`${key} was created twice, or has the status ${made?.status}`);
        log.written(key, 'ok', made.version);
      } else {
        log.written(key, outcome.error.outcome);
        this.#claimRefusal(outcome.error, span, `${name} was denied access to ${key}`, isAllowed);
      }
      done(outcome.ok);
    });
  }

  #get(done: () => void): void {
    const { identity, name } = this.#actor;
    const key = this.#actor.anyKey(this.#setting.members.length);
    const request = { type: 'get', stale: false, keys: [key] } as const;
    const mayRead = (permissions: PermissionsModel): boolean => permissions.may(identity, 'read', key);
    this.#call(request, parseReply.get, (outcome, span) => {
      if (outcome.ok) this.#setting.log.claim(`${name} was allowed to read ${key}`, span, mayRead);
      else this.#claimRefusal(outcome.error, span, `${name} was denied access to ${key}`, mayRead);
      done();
    });
  }

  #range(done: () => void): void {
    const team = this.#actor.anyTeam();
    const range = { start: team, end: prefixEnd(team), reverse: false, entriesMax: PAGE_ENTRIES_MAX };
    const request = { type: 'range', stale: false, keysOnly: true, ...range } as const;
    this.#call<RpcRangePage>(request, parseReply.range, (outcome, span) => {
      if (outcome.ok) {
        this.#claimReadable(
          outcome.value.entries.map(({ key }) => key),
          span,
        );
        const { range } = outcome.value;
        if (range !== 0)
          this.#client.core.link?.send({ type: 'range-close', range }, parseReply.done, () => undefined);
      }
      done();
    });
  }

  #watch(done: () => void): void {
    const from = Math.max(1, this.#setting.log.acknowledgedVersion - WATCHED_VERSIONS);
    this.#call<RpcWatchPage>({ type: 'watch', prefix: '', from }, parseReply.watch, (outcome, span) => {
      // A lagging server filters events by the permissions that it knows, which are at least as new as the event.
      if (outcome.ok)
        for (const { key, version } of outcome.value.events)
          this.#claimReadable([key], { ...span, since: version });
      done();
    });
  }

  /** Records that the user must have been allowed to read each returned key at some moment in the span. */
  #claimReadable(keys: readonly string[], span: Span): void {
    const { identity, name } = this.#actor;
    for (const key of keys)
      this.#setting.log.claim(`${name} was allowed to read ${key}`, span, (permissions) =>
        permissions.may(identity, 'read', key),
      );
  }

  #makeSession(done: () => void): void {
    const spanOf = this.#setting.log.begin();
    const { since } = this.#entry;
    this.#client.core.link?.send({ type: 'register' }, parseReply.register, (reply) => {
      if (reply.kind !== 'ok') return;
      const { session: id } = reply.value;
      // While authentication is off, a user who was removed and recreated since connecting is anonymous, and
      // so is the session.
      this.#sessions.push({ id, owner: this.#actor.identity, madeIn: { ...spanOf(), since }, batches: 0 });
    });
    done();
  }

  /** Tries to write in another user's session. The outcome is checked at the end. */
  #steal(done: () => void): void {
    const { prng, identity } = this.#actor;
    const session = this.#sessions[prng.below(this.#sessions.length + 1)];
    if (session !== undefined && session.owner.user !== identity.user) {
      const { id, owner, madeIn } = session;
      const key = this.#actor.newKey();
      const number = ++session.batches;
      const batch = {
        type: 'batch',
        session: id,
        number,
        lowest: number,
        atomic: false,
        fence: null,
      } as const;
      this.#setting.log.writes(key, (permissions) => permissions.may(identity, 'write', key));
      this.#setting.log.steals({ key, owner, madeIn });
      this.#client.core.link?.send({ ...batch, ops: [making(key)] }, parseReply.batch, () => undefined);
    }
    done();
  }

  #call<T>(
    request: RpcRequest,
    parse: Parameters<ClientCore['call']>[0]['parse'],
    done: (outcome: CallOutcome<T>, span: Span) => void,
  ): void {
    const end = this.#begin();
    const deadlineMs = this.#client.process.clock.monotonicMs() + this.#setting.world.clientTimeoutMs;
    this.#client.core.call({ request, parse, deadlineMs, waits: false, only: null }, (outcome) =>
      done(outcome as CallOutcome<T>, end(outcome)),
    );
  }

  /** Starts a call and returns the function that ends it. */
  #begin(): (outcome: { readonly ok: boolean; readonly error?: KvraftError }) => Span {
    const spanOf = this.#setting.log.begin();
    this.#setting.pending++;
    return ({ ok, error }) => {
      this.#setting.pending--;
      this.#setting.ended(ok || error === undefined ? 'ok' : error.outcome);
      return spanOf();
    };
  }

  /** Records that a denied user must have lacked permission at some moment in the span. */
  #claimRefusal(
    error: KvraftError,
    span: Span,
    text: string,
    isAllowed: (permissions: PermissionsModel) => boolean,
  ): void {
    // After a failed login the client backs off, so this error may predate the call.
    const isOld = error.code === 'UNAUTHENTICATED' && this.#actor.identity.by !== 'certificate';
    if (isAccessError(error) && !isOld)
      this.#setting.log.claim(`${text}: ${error.message}`, span, (permissions) => !isAllowed(permissions));
  }

  #deadlineMs(): number {
    const { prng } = this.#actor;
    const isPatient = prng.chance(0.8);
    return isPatient
      ? Infinity
      : this.#client.process.clock.monotonicMs() + this.#setting.world.clientTimeoutMs;
  }
}
