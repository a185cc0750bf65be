import { assert } from '../../../base/assert.ts';
import type { Clock } from '../../../base/clock.ts';
import { ProtectedModeError, KvraftError } from '../../../common/errors.ts';
import type { OpStatus } from '../../../api/replies.ts';
import type { AfterAnswer, Plan, RequestHandler } from '../../listeners/request-handler.ts';
import type { Gate } from '../../service/access/gate.ts';
import type { Principal } from '../../service/access/principal.ts';
import type { ReadOutcome, ReadRecord, WriteResult, WriteOp } from '../../service/kv-service.ts';
import type { Credentials } from '../../../api/wire/credentials.ts';
import { overtaken } from './memcached-answers.ts';
import { credentialsOfPlain } from './memcached-credentials.ts';
import type { MemcachedHandlerSetup } from './memcached-handler.ts';
import { flushOp, touchOp, whens } from './memcached-ops.ts';
import type { MemcachedStats } from './memcached-stats.ts';
import type { BinaryReplies } from './wire/memcached-binary-replies.ts';
import {
  binaryStatus,
  type BinaryGet,
  type BinaryLogin,
  type BinaryRequest,
  type BinaryStat,
  type BinaryTouch,
  type BinaryWrite,
  type BinaryStatus,
} from './wire/memcached-binary-requests.ts';
import { memcachedVersion, ttlOf } from './wire/memcached-requests.ts';

/** The only supported SASL mechanism. */
const PLAIN = 'PLAIN';

/** Handles memcached's binary protocol. Its requests have the same effects as their text equivalents. */
export class BinaryHandler implements RequestHandler<BinaryRequest> {
  readonly #clock: Clock;
  readonly #stats: MemcachedStats;
  readonly #replies: BinaryReplies;
  readonly #gate: Gate;
  readonly #principal: Principal;

  constructor(
    { service, clock, stats }: MemcachedHandlerSetup,
    replies: BinaryReplies,
    principal: Principal,
  ) {
    this.#gate = service.gate;
    this.#principal = principal;
    this.#clock = clock;
    this.#stats = stats;
    this.#replies = replies;
  }

  plan(request: BinaryRequest): Plan {
    switch (request.kind) {
      case 'get':
        return 'read';
      case 'stat':
      case 'version':
      case 'noop':
      case 'quit':
      case 'refused':
      case 'sasl-list':
      case 'sasl-step':
        return 'other';
      case 'sasl-auth': {
        const credentials = credentialsOf(request);
        return credentials === null || this.#gate.ignores(this.#principal, credentials) ? 'other' : 'login';
      }
      default:
        return binaryOpOf(request, this.#clock.wallMs());
    }
  }

  answerOther(request: BinaryRequest): AfterAnswer {
    switch (request.kind) {
      case 'refused':
        this.#replies.fail(request, request.status, request.reason);
        break;
      case 'stat':
        this.#statistics(request);
        break;
      case 'version':
        this.#replies.answer(request, { value: Buffer.from(memcachedVersion, 'latin1') });
        break;
      case 'sasl-list':
        this.#sasl(request, { value: Buffer.from(PLAIN, 'latin1') });
        break;
      case 'sasl-auth':
      case 'sasl-step':
        this.#sasl(request, null);
        break;
      default:
        if (!request.quiet) this.#replies.answer(request, {});
    }
    return 'go-on';
  }

  /**
   * While authentication is disabled, SASL is reported as unknown, so clients that have a password continue without it.
   */
  #sasl(request: BinaryRequest, answer: { readonly value: Uint8Array } | null): void {
    // A server that is about to get its users must not let the client continue without a login.
    if (this.#gate.isClosed && !this.#gate.access.isOn)
      return this.#refuse(request, faultOfError(this.#principal.refusal));
    const credentials = request.kind === 'sasl-auth' ? credentialsOf(request) : null;
    if (!this.#gate.access.isOn || (answer === null && this.#gate.ignores(this.#principal, credentials))) {
      if (credentials !== null) this.#gate.greet(this.#principal, credentials);
      this.#replies.fail(request, binaryStatus.unknownCommand, 'Unknown command');
    } else if (answer === null) this.#refuse(request, unauthenticated);
    else this.#replies.answer(request, answer);
  }

  keyOf(request: BinaryRequest): string {
    return (request as BinaryGet).key;
  }

  needsLogin({ kind }: BinaryRequest): boolean {
    return kind === 'stat' || kind === 'noop';
  }

  credentials(request: BinaryRequest): Credentials {
    const credentials = request.kind === 'sasl-auth' ? credentialsOf(request) : null;
    assert(credentials !== null, 'no other request is planned as a login');
    return credentials;
  }

  answerLogin(request: BinaryRequest, refusal: KvraftError | null): AfterAnswer {
    if (refusal === null) this.#replies.answer(request, { value: Buffer.from('Authenticated', 'latin1') });
    else this.#refuse(request, faultOfError(refusal));
    return 'go-on';
  }

  answerRefused(request: BinaryRequest, refusal: KvraftError): AfterAnswer {
    return this.#fail(request, refusal);
  }

  answerRead(request: BinaryRequest, outcome: ReadOutcome): AfterAnswer {
    assert(request.kind === 'get', 'all other requests are operations');
    if (!outcome.ok) {
      this.#refuse(request, faultOfError(outcome.error));
      return isUnauthenticated(outcome.error) ? 'end' : 'go-on';
    }
    const record = outcome.get(request.key);
    this.#stats.count('cmd_get');
    this.#stats.count(record === undefined ? 'get_misses' : 'get_hits');
    this.#item(request, record);
    return 'go-on';
  }

  answerWrite(request: BinaryRequest, result: WriteResult | KvraftError): AfterAnswer {
    if (result instanceof KvraftError) return this.#fail(request, result);
    const { kind, quiet } = request as BinaryWrite;
    this.#stats.countResult({ kind: isCas(request) ? 'cas' : kind }, result);
    if (request.kind === 'touch' || request.kind === 'gat') return this.#touched(request, result);
    const fault = faultOf(kind, result.status);
    if (fault !== null) this.#refuse(request, fault);
    else if (!quiet) this.#done(request, result);
    return 'go-on';
  }

  #done(request: BinaryRequest, { status, version, value }: WriteResult): void {
    const isStored = request.kind !== 'flush_all' && status === 'ok';
    this.#replies.answer(request, {
      version: isStored ? version : 0,
      ...(value === undefined ? {} : { value: uint64(value) }),
    });
  }

  /**
   * Returns the value only if it is still the one that the operation found. If the batch was retried, later
   * writes may have changed it.
   */
  #touched(request: BinaryTouch, { status, version, record }: WriteResult): AfterAnswer {
    if (status !== 'not-found' && record?.version !== version) return this.#fail(request, overtaken);
    this.#item(request, record);
    return 'go-on';
  }

  #item(request: BinaryGet | BinaryTouch, record: ReadRecord | undefined): void {
    const { kind, key, withKey, quiet } = request;
    if (record === undefined) {
      if (quiet) return;
      if (withKey) this.#replies.answer(request, { status: notFound[0], key });
      else this.#refuse(request, notFound);
      return;
    }
    const { flags, version, value } = record;
    const found = { flags, version, ...(withKey ? { key } : {}) };
    this.#replies.answer(request, kind === 'touch' ? found : { ...found, value });
  }

  /** Sends one packet per statistic, followed by an empty one. */
  #statistics(request: BinaryStat): void {
    const stats = this.#stats.of(request.group);
    if (stats === null) return this.#refuse(request, notFound);
    for (const [key, value] of stats) {
      this.#replies.answer(request, { key, value: Buffer.from(String(value), 'latin1') });
    }
    this.#replies.answer(request, {});
  }

  /**
   * Closes the connection after an unknown outcome, so that no later request can overtake a write that may
   * still execute.
   */
  #fail(request: BinaryRequest, error: KvraftError): AfterAnswer {
    this.#refuse(request, faultOfError(error));
    return error.outcome === 'unknown' || isUnauthenticated(error) ? 'end' : 'go-on';
  }

  #refuse(request: BinaryRequest, [status, reason]: BinaryFault): void {
    this.#replies.fail(request, status, reason);
  }
}

/** Clients authenticate when they connect, so an unauthenticated one must reconnect, as with memcached. */
const isUnauthenticated = ({ code }: KvraftError): boolean => code === 'UNAUTHENTICATED';

const credentialsOf = ({ mechanism, value }: BinaryLogin): Credentials | null =>
  mechanism === PLAIN ? credentialsOfPlain(value) : null;

const isCas = (request: BinaryRequest): boolean => 'flags' in request && request.version !== 0;

/** Converts decimal digits to an 8-byte big-endian integer. */
function uint64(digits: Uint8Array): Buffer {
  const bytes = Buffer.alloc(8);
  bytes.writeBigUInt64BE(BigInt(Buffer.from(digits).toString('latin1')));
  return bytes;
}

/** The store operation for a binary request, which is the same as for the text command of that name. */
function binaryOpOf(request: BinaryWrite, wallMs: number): WriteOp {
  switch (request.kind) {
    case 'set':
    case 'add':
    case 'replace': {
      const { kind, key, value, flags, exptime, version } = request;
      const put = { key, value, flags, ttlMs: ttlOf(exptime, wallMs) };
      return version === 0 ? { op: 'set', ...put, when: whens[kind] } : { op: 'cas', ...put, version };
    }
    case 'append':
    case 'prepend': {
      const { kind, key, value, version } = request;
      return { op: kind, key, value, when: 'present', version };
    }
    case 'delete':
      return { op: 'delete', key: request.key, version: request.version };
    case 'incr':
    case 'decr': {
      const { kind, key, delta, initial, exptime, version } = request;
      const ttlMs = ttlOf(exptime, wallMs);
      return { op: 'increment', key, by: delta, down: kind === 'decr', initial, ttlMs, version };
    }
    case 'touch':
    case 'gat':
      return touchOp(request, wallMs);
    case 'flush_all':
      return flushOp(request, wallMs);
  }
}

/** A failure status and its human-readable reason. */
type BinaryFault = readonly [status: BinaryStatus, reason: string];

/** memcached's reply to an unauthenticated client. */
const unauthenticated: BinaryFault = [binaryStatus.unauthenticated, 'Auth failure.'];

const pastQuota: BinaryFault = [binaryStatus.outOfMemory, 'Quota exceeded'];

const notFound: BinaryFault = [binaryStatus.notFound, 'Not found'];

/** Returns the failure for an operation's status, or null if it succeeded. */
export function faultOf(kind: BinaryWrite['kind'], status: OpStatus): BinaryFault | null {
  switch (status) {
    case 'ok':
    case 'deleted':
      return null;
    case 'not-found':
      return kind === 'append' || kind === 'prepend' ? [binaryStatus.notStored, 'Not stored.'] : notFound;
    case 'exists':
    case 'version-mismatch':
      return [binaryStatus.exists, 'Data exists for key.'];
    case 'too-large':
      return [binaryStatus.tooLarge, 'Too large.'];
    case 'quota-exceeded':
      return pastQuota;
    case 'not-a-number':
      return [binaryStatus.notANumber, 'Non-numeric server-side value for incr or decr'];
    case 'wrong-type':
      return [binaryStatus.notStored, 'The key is a Redis collection'];
    default:
      // No operation of this protocol should produce another status.
      return [binaryStatus.internal, 'Not executed'];
  }
}

/** The failure for an error. It lets the client distinguish "not executed" from an unknown outcome. */
function faultOfError(error: KvraftError): BinaryFault {
  const { code, outcome, message } = error;
  if (error instanceof ProtectedModeError) return [binaryStatus.unauthenticated, message];
  if (outcome === 'unknown') {
    return [binaryStatus.internal, `Unknown outcome (${code}): it may or may not have been executed`];
  }
  if (code === 'UNAUTHENTICATED') return unauthenticated;
  if (code === 'PERMISSION_DENIED') return [binaryStatus.denied, 'Permission denied'];
  if (code === 'QUOTA_EXCEEDED') return pastQuota;
  return code === 'NO_SPACE'
    ? [binaryStatus.outOfMemory, 'Out of memory']
    : [binaryStatus.temporary, `Not executed (${code})`];
}
