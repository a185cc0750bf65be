import type { RpcCall, RpcExecutionHost, RpcServiceOptions } from './rpc-call.ts';
import { invalid, KvraftError } from '../../../common/errors.ts';
import { limits } from '../../../common/limits.ts';
import { readsBack } from '../../../api/operations.ts';
import { isKeyOp } from '../../../api/ops.ts';
import type { TransactionRequest, TransactionStep } from '../../../api/transaction.ts';
import { clientFeature } from '../../../api/rpc/rpc-handshake.ts';
import { rpcLimits } from '../../../api/rpc/rpc-limits.ts';
import { encodeReply, type RpcStatus } from '../../../api/rpc/rpc-replies.ts';
import type { BatchRequest, RpcRequest, RpcRequestType } from '../../../api/rpc/rpc-requests.ts';
import { resultsLost } from '../../../api/wire/op-failures.ts';
import type { Principal } from '../../service/access/principal.ts';
import type { Peer } from '../../service/access/peer.ts';
import { RpcAdmin } from './rpc-admin.ts';
import { RpcBackups } from './rpc-backups.ts';
import { RpcReads } from './rpc-reads.ts';
import { restore, restoreStatus } from './rpc-restores.ts';
import { RpcResults } from './rpc-results.ts';
import { RpcWatches } from './rpc-watches.ts';
import { AUTHENTICATED, type ClientCommand, type CommandOutcome } from '../../service/kv-service.ts';
import { blockFault } from '../redis-block.ts';
import { Oversized } from '../../service/kv-service.ts';
import type { RequestSettings } from '../../service/kv-service.ts';

/**
 * After each use, a session cannot be evicted for this fraction of its time to live: 20 seconds of ten
 * minutes. A request that completes within that time has a definite outcome.
 */
const SPARED_PART = 1 / 30;

/**
 * Whether each request type is allowed without authentication. Further permissions are checked on execution:
 * by the operation table for batches, and by key for reads and watches.
 */
const openToAll: { readonly [Type in RpcRequestType]: boolean } = {
  login: true,
  'set-name': true,
  // Needs no login, so that a client that only lists users and roles is not counted as anonymous.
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
  redis: false,
  watch: false,
  turn: false,
  status: false,
  describe: false,
  admin: false,
  backup: false,
  'backup-next': false,
  'backup-close': true,
  'backup-taken': false,
  'backup-snapshot': false,
  'backup-log': false,
  'backup-progress': false,
  'backup-note': false,
  'raise-versions': false,
  'restore-status': false,
  'restore-prepare': false,
  'restore-begin': false,
  'restore-block': false,
  'restore-end': false,
  'restore-drop': false,
};

/**
 * Executes the requests of one connection independently. Concurrent requests are unordered, and replies are
 * sent as they complete. The session is responsible for the order of writes.
 */
export class RpcExecution {
  readonly #setup: RpcServiceOptions;
  readonly #host: RpcExecutionHost;
  readonly principal: Principal;
  readonly #reads: RpcReads;
  readonly #watches: RpcWatches;
  readonly #backups: RpcBackups;
  readonly #admin: RpcAdmin;
  readonly #results: RpcResults;
  #inProgress = 0;
  #isStopped = false;

  constructor(setup: RpcServiceOptions, host: RpcExecutionHost, peer?: Peer) {
    this.#setup = setup;
    this.#host = host;
    this.principal = setup.service.gate.principal(peer);
    this.#reads = new RpcReads(setup, host, this.principal);
    this.#watches = new RpcWatches(setup, host, this.principal);
    this.#backups = new RpcBackups(setup.service, host, this.principal);
    this.#admin = new RpcAdmin(setup, this.principal);
    this.#results = new RpcResults(host);
  }

  /** True if all received requests have been answered. */
  get isIdle(): boolean {
    return this.#inProgress === 0;
  }

  /** Starts a request that holds `bytes` of memory until it is answered. */
  start(id: number, request: RpcRequest, bytes: number): void {
    const call = this.#call(id, request.type, bytes);
    const { service } = this.#setup;
    if (openToAll[request.type] || service.check(this.principal, AUTHENTICATED) === null)
      return this.#execute(call, request);
    service.authorize(this.principal, AUTHENTICATED, call.deadlineMs, (refusal) => {
      if (refusal !== null) return call.fail(refusal);
      this.#execute(call, request);
      this.turn();
      // The connection began to close during the read barrier, so nothing else would end a watch or a backup.
      if (this.#isStopped) this.stop();
    });
  }

  #execute(call: RpcCall, request: RpcRequest): void {
    const { id } = call;
    switch (request.type) {
      case 'login':
        return this.#setup.service.gate.enter(this.principal, request, call.deadlineMs, (refusal) => {
          if (refusal !== null) return call.fail(refusal);
          call.answer(encodeReply.done(id));
          this.#host.loggedIn();
        });
      case 'set-name':
        this.principal.clientName = request.name;
        return call.answer(encodeReply.done(id));
      case 'register': {
        const sparedMs = Math.floor(this.#setup.service.store.sessionTtlMs * SPARED_PART);
        return this.#submit(call, { command: 'register', sparedMs });
      }
      case 'keep-alive': {
        const { session, lowest = 0 } = request;
        return this.#submit(call, { command: 'keep-alive', session, ...(lowest > 0 && { lowest }) });
      }
      case 'end-session':
        return this.#submit(call, { command: request.type, session: request.session });
      case 'batch':
        return this.#batch(call, request);
      case 'access':
      case 'get':
      case 'range':
      case 'range-next':
      case 'history':
      case 'redis':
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
      case 'status':
        return call.answer(encodeReply.status(id, this.#status()));
      case 'ping':
        return call.answer(encodeReply.ping(id, this.#setup.engine.leaderServer()));
      case 'describe':
        return call.answer(
          encodeReply.describe(id, JSON.stringify(this.#setup.describe?.(this.principal) ?? {})),
        );
      case 'admin':
        return this.#admin.start(call, request);
      case 'backup':
        return this.#backups.start(call, request.stale);
      case 'backup-snapshot':
        return this.#backups.startSnapshot(call);
      case 'backup-log':
        return this.#backups.readLog(call, request);
      case 'backup-next':
        return this.#backups.next(call, request.backup);
      case 'backup-close':
        this.#backups.close(request.backup);
        return call.answer(encodeReply.done(id));
      case 'backup-taken':
      case 'backup-progress':
      case 'backup-note':
      case 'raise-versions':
      case 'restore-prepare':
      case 'restore-begin':
      case 'restore-block':
      case 'restore-end':
      case 'restore-drop':
        return restore(this.#setup.service, this.principal, call, request);
      case 'restore-status':
        return restoreStatus(this.#setup.service, this.principal, call);
      case 'cancel':
        this.#backups.close(id);
        this.#watches.cancel(id);
        this.#reads.cancel(id);
        this.#admin.cancel(id);
        return call.answer(null);
    }
  }

  #status(): RpcStatus {
    const { engine, service, serverId } = this.#setup;
    const { clusterId, leaderId, term, commitIndex, lastApplied, stateHash } = engine.status();
    // The hash would let a user test guesses of values without having read permission.
    const isAdministrator = this.principal.enforcedPermissions?.mayAll('manage') !== false;
    const { version, keyCount: keys } = service.store;
    return {
      ...{ clusterId, serverId, leaderId: leaderId === -1 ? null : leaderId, term, commitIndex, lastApplied },
      ...{ version, keys, stateHash: isAdministrator ? stateHash : '', servers: this.#host.servers() },
    };
  }

  /** Called after all requests of this iteration were started, so that their reads share a barrier. */
  turn(): void {
    if (this.#reads.waiting.length > 0) this.#reads.turn();
  }

  /** Called when the client has read replies. */
  onCapacity(): void {
    this.#reads.onCapacity();
    this.#watches.onCapacity();
    this.#backups.onCapacity();
    this.#results.onCapacity();
  }

  /** Ends watches, backups and open ranges. No further requests are started. */
  stop(): void {
    this.#isStopped = true;
    this.#watches.stop();
    this.#backups.stop();
    this.#admin.stop();
    this.#reads.closeRanges();
  }

  /** Called when the client has disconnected. Writes that were received still execute. */
  abandon(): void {
    this.#reads.abandon();
    this.#results.abandon();
    this.stop();
  }

  #call(id: number, type: RpcRequestType, bytes: number): RpcCall {
    const { clock, settings, engine } = this.#setup;
    this.#inProgress++;
    const answer = (frame: Buffer | null): void => {
      this.#inProgress--;
      this.#host.reply(type, bytes, frame);
    };
    return {
      id,
      deadlineMs: clock.monotonicMs() + settings.requestTimeoutMs,
      answer,
      fail: ({ code, message, outcome, retryable, index }) => {
        const leaderId = code === 'NOT_LEADER' ? engine.leaderServer() : null;
        const details =
          index !== undefined && this.#host.canRead(clientFeature.refusalDetails) ? { index } : {};
        answer(encodeReply.error(id, { code, message, outcome, retryable, leaderId, ...details }));
      },
    };
  }

  #batch(call: RpcCall, request: BatchRequest): void {
    const { session, number, lowest, atomic, ops, fence } = request;
    const fault = this.#faultOf(request) ?? (fence === null ? null : keyFault(fence.lock));
    if (fault instanceof Oversized) this.principal.refused(fault.limit, { command: 'batch', key: fault.key });
    if (fault !== null) return call.fail(fault);
    const batch = { command: 'batch', session, number, lowest, atomic, ops } as const;
    this.#submit(call, fence === null ? batch : { ...batch, fence });
  }

  #submit(call: RpcCall, command: ClientCommand): void {
    this.#setup.service.submit(this.principal, command, call.deadlineMs, (outcome) => {
      if (command.command !== 'keep-alive' || !outcome.ok) this.#answer(call, outcome);
      else call.answer(encodeReply.keepAlive(call.id, outcome.result.status === 'kept-alive'));
    });
  }

  #answer(call: RpcCall, outcome: CommandOutcome): void {
    if (!outcome.ok) return call.fail(outcome.error);
    const { id } = call;
    const { result: reply, mayBeRepeat = false, recorded } = outcome;
    if (mayBeRepeat && reply.status === 'session-expired') return call.fail(forgotten());
    switch (reply.status) {
      case 'ok':
        return this.#results.answer({ call, recorded }, reply.results);
      case 'session-expired':
      case 'stale':
      case 'window-full':
        return call.answer(encodeReply.batch(id, reply.status, []));
      case 'results-lost':
        return call.fail(resultsLost());
      case 'registered':
        return call.answer(encodeReply.register(id, reply.session, this.#setup.service.store.sessionTtlMs));
      case 'ended':
        return call.answer(encodeReply.done(id));
      case 'too-many-sessions': {
        const message = `all ${limits.sessionsMax} sessions of the cluster are in use: retry later, and close clients that are not needed`;
        return call.fail(new KvraftError('OVERLOADED', message, { retryable: true }));
      }
      default:
        return call.fail(invalid(`the cluster refused the command: ${reply.status}`));
    }
  }

  #faultOf({ number, lowest, atomic, ops, bringsBack = false }: BatchRequest): KvraftError | null {
    if (lowest < 1 || lowest > number) return invalid('lowest must be between 1 and the number of the batch');
    if (ops.length < 1 || ops.length > rpcLimits.opsMax) {
      return invalid(`a batch must have 1 to ${rpcLimits.opsMax} operations, not ${ops.length}`);
    }
    const sizes: SizeLimits = bringsBack ? ceilings : this.#setup.settings;
    const { keyBytesMax, valueBytesMax, redisValueBytesMax } = sizes;
    let readBacks = 0;
    for (const op of ops) {
      if (!isKeyOp(op)) {
        if (atomic) return invalid('an atomic batch can contain only operations on keys');
        const refusal = op.op === 'redis' ? blockFault(op.request, redisValueBytesMax) : null;
        if (refusal !== null) return refusal;
        for (const { key, value } of op.op === 'transaction' ? putsOf(op.transaction) : []) {
          const fault = keyFault(key, keyBytesMax) ?? (value && valueFault(key, value, valueBytesMax));
          if (fault !== null) return fault;
        }
        continue;
      }
      const fault =
        keyFault(op.key, op.op === 'delete' ? undefined : keyBytesMax) ??
        ('value' in op ? valueFault(op.key, op.value, valueBytesMax) : null);
      if (fault !== null) return fault;
      if (readsBack(op) && ++readBacks > rpcLimits.valueOpsMax) {
        return invalid(`a batch can return at most ${rpcLimits.valueOpsMax} values`);
      }
    }
    return null;
  }
}

type SizeLimits = Pick<RequestSettings, 'keyBytesMax' | 'valueBytesMax' | 'redisValueBytesMax'>;

/** The largest key and value that any protocol can store. */
const ceilings = {
  keyBytesMax: limits.keyBytesCeiling,
  valueBytesMax: limits.valueBytesCeiling,
  redisValueBytesMax: limits.valueBytesCeiling,
} as const;

function* putsOf(
  transaction: TransactionRequest | null,
): Generator<Extract<TransactionStep, { step: 'put' }>> {
  for (const step of transaction === null ? [] : [...transaction.ifHeld, ...transaction.otherwise]) {
    if (step.step === 'put') yield step;
    else if (step.step === 'transaction') yield* putsOf(step.transaction);
  }
}

const keyFault = (key: string, bytesMax: number = ceilings.keyBytesMax): KvraftError | null =>
  key.length <= bytesMax
    ? null
    : new Oversized('keyBytesMax', `a key of ${key.length} bytes exceeds the limit of ${bytesMax}`, key);

const valueFault = (key: string, { length }: Uint8Array, bytesMax: number): KvraftError | null =>
  length <= bytesMax
    ? null
    : new Oversized('valueBytesMax', `a value of ${length} bytes exceeds the limit of ${bytesMax}`, key);

const forgotten = (): KvraftError =>
  new KvraftError(
    'SESSION_EXPIRED',
    'the session has expired, so it is unknown whether this request was executed',
    {
      outcome: 'unknown',
    },
  );
