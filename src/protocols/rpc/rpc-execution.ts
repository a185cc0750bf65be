import type { RpcCall, RpcExecutionHost } from './rpc-call.ts';
import type { Clock } from '../../base/clock.ts';
import { KvraftError } from '../../base/errors.ts';
import { limits } from '../../base/limits.ts';
import { encodeCommand, type Command } from '../../kv/commands.ts';
import { readsBack } from '../../kv/operations.ts';
import { isKeyOp } from '../../kv/ops.ts';
import type { Reply } from '../../kv/replies.ts';
import { clientFeature } from './wire/rpc-handshake.ts';
import { rpcLimits } from './wire/rpc-limits.ts';
import { encodeReply } from './wire/rpc-replies.ts';
import type { AccessRequest, BatchRequest, RpcRequest, RpcRequestType } from './wire/rpc-requests.ts';
import { accessPage } from '../../service/access/access-pages.ts';
import type { Principal } from '../../service/access/principal.ts';
import type { Peer } from '../../service/access/peer.ts';
import { checkedNow, confirmRefusal, keysOf, refusalOf, withOwner } from '../../service/proposal-check.ts';
import type { Admission } from '../../listeners/admission.ts';
import type { RpcBackend } from './rpc-backend.ts';
import { RpcBackups } from './rpc-backups.ts';
import { RpcReads } from './rpc-reads.ts';
import { restore } from './rpc-restores.ts';
import { RpcResults } from './rpc-results.ts';
import type { KeyTurns } from '../../service/key-turns.ts';
import type { WatchHub } from '../../service/watch-hub.ts';
import { RpcWatches } from './rpc-watches.ts';

/**
 * The part of its time to live for which a session makes room for no other after each use: 20 seconds of ten minutes. What a client
 * has under way for no longer has an exact outcome.
 */
const SPARED_PART = 1 / 30;

export interface RpcExecutionSetup {
  readonly backend: RpcBackend;
  readonly watchHub: WatchHub;
  readonly turns: KeyTurns;
  readonly clock: Clock;
  readonly keyBytesMax: number;
  readonly valueBytesMax: number;
  readonly requestTimeoutMs: number;
  readonly admission: Pick<Admission, 'longAnswers'>;
}

/**
 * Whether a request is answered whoever sends it. What others need beside a name is looked at where they are executed: batches by the
 * table of operations, and reads and watches by key.
 */
const openToAll: { readonly [Type in RpcRequestType]: boolean } = {
  login: true,
  // Nobody is counted as unknown who asks for that alone.
  access: true,
  ping: true,
  cancel: true,
  'range-close': true,
  register: false,
  'keep-alive': false,
  'end-session': false,
  batch: false,
  get: false,
  range: false,
  'range-next': false,
  history: false,
  watch: false,
  turn: false,
  status: false,
  describe: false,
  backup: false,
  'backup-next': false,
  'backup-close': true,
  'backup-taken': false,
  'raise-versions': false,
  'restore-begin': false,
  'restore-block': false,
  'restore-end': false,
  'restore-drop': false,
};

/**
 * Executes the requests of one connection, each by itself: replies come in the order in which they are known, and
 * between requests under way at once there is no order. The order of writes is their session's business.
 */
export class RpcExecution {
  readonly #setup: RpcExecutionSetup;
  readonly #host: RpcExecutionHost;
  readonly principal: Principal;
  readonly #reads: RpcReads;
  readonly #watches: RpcWatches;
  readonly #backups: RpcBackups;
  readonly #results: RpcResults;
  #underWay = 0;

  constructor(setup: RpcExecutionSetup, host: RpcExecutionHost, peer?: Peer) {
    this.#setup = setup;
    this.#host = host;
    this.principal = setup.backend.gate.principal(peer);
    this.#reads = new RpcReads(setup, host, this.principal);
    this.#watches = new RpcWatches(setup, host, this.principal);
    this.#backups = new RpcBackups(setup, host);
    this.#results = new RpcResults(setup, host);
  }

  /** Everything that was received is answered. */
  get isIdle(): boolean {
    return this.#underWay === 0;
  }

  /** Takes a request that holds `bytes` until it is answered. */
  start(id: number, request: RpcRequest, bytes: number): void {
    const call = this.#call(id, bytes);
    const refusal = openToAll[request.type] ? null : this.principal.refusalOfAny();
    if (refusal === null) return this.#execute(call, request);
    // A server that is behind may not know him yet.
    this.#setup.backend.readBarrier(call.deadlineMs, (outcome) => {
      const reason = outcome.ok ? this.principal.refusalOfAny() : outcome.error;
      if (reason !== null) return call.fail(reason);
      this.#execute(call, request);
      this.turn();
    });
  }

  #execute(call: RpcCall, request: RpcRequest): void {
    const { id } = call;
    switch (request.type) {
      case 'login':
        return this.#setup.backend.gate.enter(this.principal, request, call.deadlineMs, (refusal) => {
          if (refusal === null) call.answer(encodeReply.done(id));
          else call.fail(refusal);
        });
      case 'access':
        return this.#showAccess(call, request);
      case 'register':
        return this.#register(call);
      case 'keep-alive':
        return this.#keepAlive(call, request.session);
      case 'end-session':
        return this.#propose(call, {
          command: 'end-session',
          session: request.session,
          ...this.#user(),
        });
      case 'batch':
        return this.#batch(call, request);
      case 'get':
      case 'range':
      case 'range-next':
      case 'history':
        return this.#reads.start(call, request);
      case 'range-close':
        this.#reads.closeRange(request.range);
        return call.answer(encodeReply.done(id));
      case 'watch': {
        const fault = keyFault(request.prefix);
        return fault === null ? this.#watches.start(call, request) : call.fail(fault);
      }
      case 'turn': {
        const fault = keyFault(request.key);
        return fault === null ? this.#watches.startTurn(call, request.key) : call.fail(fault);
      }
      case 'status': {
        const { backend } = this.#setup;
        return call.answer(encodeReply.status(id, { ...backend.status(), servers: backend.servers }));
      }
      case 'ping':
        return call.answer(encodeReply.ping(id, this.#setup.backend.leaderId()));
      case 'describe':
        return call.answer(encodeReply.describe(id, this.#setup.backend.describe(this.principal)));
      case 'backup':
        return this.#ifManager(call, request, () => this.#backups.start(call, request.stale));
      case 'backup-next':
        return this.#ifManager(call, request, () => this.#backups.next(call, request.backup));
      case 'backup-close':
        this.#backups.close(request.backup);
        return call.answer(encodeReply.done(id));
      case 'backup-taken':
      case 'raise-versions':
      case 'restore-begin':
      case 'restore-block':
      case 'restore-end':
      case 'restore-drop':
        return this.#ifManager(call, request, () =>
          restore(this.#setup.backend, call, request, () => this.#execute(call, request)),
        );
      case 'cancel':
        this.#backups.close(id);
        this.#watches.cancel(id);
        this.#reads.cancel(id);
        return call.answer(null);
    }
  }

  /** A backup holds all keys, and the users: who may not manage everything gets none, and brings none back. */
  #ifManager(call: RpcCall, { type }: RpcRequest, execute: () => void): void {
    const refusal = (): KvraftError | null => this.principal.refusal('manage', '');
    const decide = (reason: KvraftError | null): void => {
      this.principal.auditor?.sawManager(type, reason);
      if (reason === null) execute();
      else call.fail(reason);
    };
    if (refusal() === null) return decide(null);
    this.#setup.backend.readBarrier(call.deadlineMs, (outcome) =>
      decide(outcome.ok ? refusal() : outcome.error),
    );
  }

  /** All requests of this turn were started. */
  turn(): void {
    if (this.#reads.waiting.length > 0) this.#reads.turn();
  }

  /** The client has taken replies. */
  onCapacity(): void {
    this.#reads.onCapacity();
    this.#watches.onCapacity();
    this.#backups.onCapacity();
    this.#results.onCapacity();
  }

  /** Ends what would wait for long; nothing more is started. */
  stop(): void {
    this.#watches.stop();
    this.#backups.stop();
    this.#reads.closeRanges();
  }

  /** Nobody hears the replies. Writes that were received are executed all the same. */
  abandon(): void {
    this.#reads.abandon();
    this.#results.abandon();
    this.stop();
  }

  #call(id: number, bytes: number): RpcCall {
    const { clock, requestTimeoutMs, backend } = this.#setup;
    this.#underWay++;
    const answer = (frame: Buffer | null): void => {
      this.#underWay--;
      this.#host.reply(bytes, frame);
    };
    return {
      id,
      deadlineMs: clock.monotonicMs() + requestTimeoutMs,
      answer,
      fail: ({ code, message, outcome, retryable, index }) => {
        const leaderId = code === 'NOT_LEADER' ? backend.leaderId() : null;
        const place =
          index !== undefined && this.#host.canRead(clientFeature.refusalDetails) ? { index } : {};
        answer(encodeReply.error(id, { code, message, outcome, retryable, leaderId, ...place }));
      },
    };
  }

  #showAccess(call: RpcCall, { after }: AccessRequest): void {
    const { backend } = this.#setup;
    backend.readBarrier(call.deadlineMs, (outcome) => {
      const { gate } = backend;
      const refusal = outcome.ok ? (gate.access.isOn ? this.principal.refusalOfAny() : null) : outcome.error;
      if (refusal !== null) return call.fail(refusal);
      call.answer(encodeReply.access(call.id, accessPage(gate, this.principal, after, backend.logTimeMs())));
    });
  }

  #register(call: RpcCall): void {
    const sparedMs = Math.floor(this.#setup.backend.sessionTtlMs * SPARED_PART);
    this.#propose(call, { command: 'register', sparedMs, ...this.#user() });
  }

  /** To whom a session belongs: servers of earlier releases do not know that, and there are no users then. */
  #user(): { readonly user?: number } {
    const { userId } = this.principal;
    return userId === 0 ? {} : { user: userId };
  }

  #batch(call: RpcCall, request: BatchRequest): void {
    const { ops, fence } = request;
    const fault = this.#faultOf(request) ?? (fence === null ? null : keyFault(fence.lock));
    if (fault !== null) return call.fail(fault);
    const { backend } = this.#setup;
    if (this.#refusalOf(request) === null) return this.#proposeBatch(call, request);
    confirmRefusal(ops, this.principal, backend, call.deadlineMs, (refusal) => {
      const reason = refusal ?? this.#refusalOf(request);
      if (reason === null) return this.#proposeBatch(call, request);
      this.principal.auditor?.sawOps(ops, reason);
      call.fail(reason);
    });
  }

  #refusalOf({ ops, fence }: BatchRequest): KvraftError | null {
    const principal = this.principal;
    return (
      refusalOf(ops, principal, this.#setup.backend) ??
      (fence === null ? null : principal.refusal('read', fence.lock))
    );
  }

  #proposeBatch(call: RpcCall, request: BatchRequest): void {
    const { session, number, lowest, atomic, ops: sent, fence } = request;
    const tooMany = this.principal.isFree ? null : this.principal.rateRefusal(keysOf(sent));
    if (tooMany !== null) return call.fail(tooMany);
    const ops = withOwner(sent, this.principal);
    if (this.#setup.backend.windowIsFull(session, number, lowest)) {
      return call.answer(encodeReply.batch(call.id, 'window-full', []));
    }
    this.principal.auditor?.sawOps(ops);
    this.principal.session = session;
    const access = checkedNow(this.principal, this.#setup.backend);
    const batch = { command: 'batch', session, number, lowest, atomic, ops, ...access } as const;
    this.#propose(call, fence === null ? batch : { ...batch, fence }, (reply) => {
      if (reply.status === 'ok') {
        this.principal.sawDone(ops, reply.results);
        this.#results.answer({ call, session, number }, reply.results);
      }
      // What was sent will never be executed: whether he may do it has to be looked at anew.
      else if (reply.status === 'access-changed') this.#batch(call, request);
      else this.#answer(call, reply);
    });
  }

  #keepAlive(call: RpcCall, session: number): void {
    const command = encodeCommand({ command: 'keep-alive', session, ...this.#user() });
    this.#setup.backend.propose(command, call.deadlineMs, (outcome) => {
      if (outcome.ok) call.answer(encodeReply.keepAlive(call.id, outcome.result.status === 'kept-alive'));
      else call.fail(outcome.error);
    });
  }

  #propose(call: RpcCall, command: Command, done = (reply: Reply) => this.#answer(call, reply)): void {
    this.#setup.backend.propose(encodeCommand(command), call.deadlineMs, (outcome) => {
      if (!outcome.ok) call.fail(outcome.error);
      else if (outcome.mayBeRepeat === true && outcome.result.status === 'session-expired')
        call.fail(forgotten());
      else done(outcome.result);
    });
  }

  #answer(call: RpcCall, reply: Reply): void {
    const { id } = call;
    switch (reply.status) {
      case 'session-expired':
      case 'stale':
      case 'window-full':
        return call.answer(encodeReply.batch(id, reply.status, []));
      case 'registered':
        return call.answer(encodeReply.register(id, reply.session, this.#setup.backend.sessionTtlMs));
      case 'ended':
        return call.answer(encodeReply.done(id));
      case 'too-many-sessions': {
        const message =
          'all sessions of the cluster were used just now: try again a little later, and close clients that are not needed';
        return call.fail(new KvraftError('OVERLOADED', message, { retryable: true }));
      }
      default:
        return call.fail(invalid(`the cluster refused the command: ${reply.status}`));
    }
  }

  #faultOf({ number, lowest, atomic, ops, bringsBack = false }: BatchRequest): KvraftError | null {
    if (lowest < 1 || lowest > number) return invalid('the lowest number is from 1 to that of the batch');
    if (ops.length < 1 || ops.length > rpcLimits.opsMax) {
      return invalid(`a batch has from 1 to ${rpcLimits.opsMax} operations, not ${ops.length}`);
    }
    const { keyBytesMax, valueBytesMax } = bringsBack ? ceilings : this.#setup;
    let readBacks = 0;
    for (const op of ops) {
      if (!isKeyOp(op)) {
        if (atomic) return invalid('an atomic batch holds operations on keys only');
        continue;
      }
      const fault =
        keyFault(op.key, op.op === 'delete' ? undefined : keyBytesMax) ??
        ('value' in op ? valueFault(op.value, valueBytesMax) : null);
      if (fault !== null) return fault;
      if (readsBack(op) && ++readBacks > rpcLimits.valueOpsMax) {
        return invalid(`a batch reads back at most ${rpcLimits.valueOpsMax} values`);
      }
    }
    return null;
  }
}

/** What no store has more of, by whatever protocol it came. */
const ceilings = { keyBytesMax: limits.keyBytesCeiling, valueBytesMax: limits.valueBytesCeiling } as const;

const keyFault = ({ length }: string, bytesMax: number = ceilings.keyBytesMax): KvraftError | null =>
  length <= bytesMax
    ? null
    : new KvraftError('TOO_LARGE', `a key of ${length} bytes, where ${bytesMax} are allowed`);

const valueFault = ({ length }: Uint8Array, bytesMax: number): KvraftError | null =>
  length <= bytesMax
    ? null
    : new KvraftError('TOO_LARGE', `a value of ${length} bytes, where ${bytesMax} are allowed`);

const forgotten = (): KvraftError =>
  new KvraftError('SESSION_EXPIRED', 'the session is gone, and with it whether this was executed before', {
    outcome: 'unknown',
  });

const invalid = (message: string): KvraftError => new KvraftError('INVALID_ARGUMENT', message);
