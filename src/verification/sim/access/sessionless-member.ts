import type { KvraftError } from '../../../common/errors.ts';
import type { Gate } from '../../../server/service/access/gate.ts';
import type { Principal } from '../../../server/service/access/principal.ts';
import type { WriteOutcome } from '../../../server/service/kv-service.ts';
import { SimFailure } from '../failure.ts';
import type { SimProcess } from '../process.ts';
import type { ClientServer, SimRpcServer } from '../rpc-server.ts';
import type { Scheduler } from '../scheduler.ts';
import type { Span } from './access-log.ts';
import { isAccessError, making, type AccessSetting, type Actor } from './access-setting.ts';
import { credentialsOf } from './draw-change.ts';

/** An authenticated connection to one server process. */
interface Entry {
  readonly process: SimProcess;
  readonly principal: Principal;
  /** The span since authentication began. The client must authenticate again if its user changed within it. */
  readonly since: () => Span;
}

/** A request on an authenticated connection. */
interface Call extends Entry {
  readonly spanOf: () => Span;
}

/**
 * A user of a protocol without sessions, so servers write on its behalf in their own session. It
 * authenticates with a password, a token or a certificate.
 */
export class SessionlessMember {
  readonly #setting: AccessSetting;
  readonly #actor: Actor;
  readonly #scheduler: Scheduler;
  readonly #servers: readonly SimRpcServer[];
  #entry: Entry | null = null;
  #at: number;

  constructor(setting: AccessSetting, actor: Actor, scheduler: Scheduler, servers: readonly SimRpcServer[]) {
    this.#setting = setting;
    this.#actor = actor;
    this.#scheduler = scheduler;
    this.#servers = servers;
    this.#at = actor.prng.below(servers.length);
  }

  next(): void {
    const { prng } = this.#actor;
    this.#scheduler.schedule(0.1 + prng.float() * this.#setting.world.thinkMsMax, () => {
      if (this.#setting.isOver) return;
      if (prng.chance(0.05)) this.#leave();
      const { server, gate } = this.#servers[this.#at] as SimRpcServer;
      const { process } = server;
      if (process === null || gate === null) return this.#leaveAndGoOn();
      this.#inProcess(server, (done) => {
        if (this.#entry?.process !== process) this.#enter(process, gate, done);
        else if (prng.chance(0.3)) this.#read(server, this.#entry, done);
        else this.#write(server, this.#entry, done);
      });
    });
  }

  #leave(): void {
    this.#entry = null;
    this.#at = this.#actor.prng.below(this.#servers.length);
  }

  #leaveAndGoOn(): void {
    this.#leave();
    this.next();
  }

  /**
   * Runs `act` in the server's process, then schedules the next operation, even if the server dies or never replies.
   */
  #inProcess(server: ClientServer, act: (done: () => void) => void): void {
    let isOver = false;
    this.#setting.pending++;
    const done = (): void => {
      if (isOver) return;
      isOver = true;
      this.#setting.pending--;
      forget();
      patience.cancel();
      this.next();
    };
    const forget = server.onEnd(() => {
      this.#entry = null;
      this.#scheduler.schedule(0, done);
    });
    const patience = this.#scheduler.schedule(this.#setting.world.clientTimeoutMs, done);
    server.process?.after(0, () => act(done));
  }

  #enter(process: SimProcess, gate: Gate, done: () => void): void {
    const { identity, name } = this.#actor;
    const since = this.#setting.log.begin();
    const certificate = identity.by === 'certificate' ? identity.user : null;
    const principal = gate.principal({ address: name, certificate });
    const credentials = credentialsOf(identity);
    if (credentials === null) {
      this.#entry = { process, principal, since };
      return done();
    }
    gate.enter(principal, credentials, this.#deadlineMs(process), (refusal) => {
      if (!process.alive) return;
      // A lagging server may accept outdated credentials. It checks them again on every request.
      if (refusal === null) this.#entry = { process, principal, since };
      else if (isAccessError(refusal))
        this.#setting.log.claim(
          `${name} failed to authenticate`,
          since(),
          (permissions) => !permissions.knows(identity),
        );
      done();
    });
  }

  /** Sends several writes together, like pipelined requests. Each is authorized separately. */
  #write(server: ClientServer, entry: Entry, done: () => void): void {
    const { log } = this.#setting;
    const { identity, prng } = this.#actor;
    const call = { ...entry, spanOf: log.begin() };
    const keys = Array.from({ length: 1 + prng.below(3) }, () => this.#actor.newKey());
    for (const key of keys) log.writes(key, (permissions) => permissions.may(identity, 'write', key));
    const answer = (outcome: WriteOutcome): void => {
      if (!entry.process.alive) return;
      keys.forEach((key, at) => this.#written(key, at, outcome, call));
      this.#setting.ended(outcome.ok ? 'ok' : outcome.error.outcome);
      done();
    };
    server.service?.write(keys.map(making), this.#deadlineMs(entry.process), answer, entry.principal);
  }

  #written(key: string, at: number, outcome: WriteOutcome, call: Call): void {
    const { log } = this.#setting;
    const refusal = outcome.ok ? outcome.refusals?.get(at) : outcome.error;
    if (refusal !== undefined) {
      log.written(key, refusal.outcome);
      this.#claimRefusal(refusal, key, 'write', call);
      return;
    }
    const result = outcome.ok ? outcome.results[at] : undefined;
    if (result?.status !== 'ok')
      throw new SimFailure(`${key} was created twice, or has the status ${result?.status}`);
    log.written(key, 'ok', result.version);
  }

  /** Reads as the sessionless protocols do: after a read barrier, with the permissions in force at that point. */
  #read(server: ClientServer, entry: Entry, done: () => void): void {
    const { identity, name } = this.#actor;
    const { service } = server;
    const key = this.#actor.anyKey(this.#setting.members.length);
    const spanOf = this.#setting.log.begin();
    service?.read(entry.principal, this.#deadlineMs(entry.process), (outcome) => {
      if (!entry.process.alive) return;
      const refusal = outcome.ok
        ? service.check(entry.principal, { type: 'keys', keys: [key] })
        : outcome.error;
      if (refusal !== null) this.#claimRefusal(refusal, key, 'read', { ...entry, spanOf });
      else
        this.#setting.log.claim(`${name} was allowed to read ${key}`, spanOf(), (permissions) =>
          permissions.may(identity, 'read', key),
        );
      done();
    });
  }

  #claimRefusal(refusal: KvraftError, key: string, right: 'read' | 'write', { since, spanOf }: Call): void {
    const { identity, name } = this.#actor;
    if (!isAccessError(refusal)) return;
    const text = `${name} was denied access to ${key}: ${refusal.message}`;
    const isForgotten = refusal.code === 'UNAUTHENTICATED';
    const span = isForgotten && identity.by !== 'certificate' ? since() : spanOf();
    this.#setting.log.claim(text, span, (permissions) => !permissions.may(identity, right, key));
    // A client whose credentials are no longer valid must authenticate again.
    if (isForgotten) this.#leave();
  }

  #deadlineMs({ clock }: SimProcess): number {
    return clock.monotonicMs() + this.#setting.world.requestTimeoutMs;
  }
}
