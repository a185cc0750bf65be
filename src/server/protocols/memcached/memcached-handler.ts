import { parseToken } from '../../../common/token.ts';
import { assert } from '../../../base/assert.ts';
import type { Clock } from '../../../base/clock.ts';
import { KvraftError } from '../../../common/errors.ts';
import { escapeBytes } from '../../listeners/escaped-bytes.ts';
import type { AfterAnswer, Plan, RequestHandler } from '../../listeners/request-handler.ts';
import type { Gate } from '../../service/access/gate.ts';
import { unauthenticated, type Principal } from '../../service/access/principal.ts';
import type {
  KvService,
  ReadOutcome,
  ReadRecord,
  ReadView,
  WriteOp,
  WriteResult,
} from '../../service/kv-service.ts';
import type { Credentials } from '../../../api/wire/credentials.ts';
import { errorLine, lineOf, overtaken, statsLines } from './memcached-answers.ts';
import { credentialsOfSet } from './memcached-credentials.ts';
import { MemcachedMetaAnswers } from './memcached-meta-answers.ts';
import { escalatedOp, opOf } from './memcached-ops.ts';
import type { MemcachedStats } from './memcached-stats.ts';
import type { MemcachedReplies } from './wire/memcached-replies.ts';
import type { MemcachedRequest, DumpRequest } from './wire/memcached-requests.ts';

export interface MemcachedHandlerSetup {
  readonly service: KvService;
  readonly clock: Clock;
  readonly stats: MemcachedStats;
}

type Retrieval = Extract<MemcachedRequest, { readonly kind: 'get' | 'gat' }>;

/** Plans and answers the requests of memcached's text protocol. Any server can execute them. */
export class MemcachedHandler implements RequestHandler<MemcachedRequest> {
  readonly #clock: Clock;
  readonly #replies: MemcachedReplies;
  readonly #stats: MemcachedStats;
  readonly #meta: MemcachedMetaAnswers;
  readonly #dump: MemcachedDump;
  readonly #principal: Principal;
  readonly #gate: Gate;
  /**
   * True once the client has logged in. If the login is revoked later, its values must not be mistaken for passwords.
   */
  #hasLoggedIn = false;
  /** The error for a key of the current retrieval line. The reply must not end as if all keys had been read. */
  #retrievalError: KvraftError | null = null;

  constructor(
    { service, clock, stats }: MemcachedHandlerSetup,
    replies: MemcachedReplies,
    principal: Principal,
  ) {
    this.#gate = service.gate;
    this.#principal = principal;
    this.#clock = clock;
    this.#replies = replies;
    this.#stats = stats;
    this.#meta = new MemcachedMetaAnswers(replies, stats);
    this.#dump = new MemcachedDump(clock, replies);
  }

  plan(request: MemcachedRequest): Plan {
    const { kind } = request;
    if (kind === 'line' || kind === 'stats') return 'other';
    if (kind === 'set' && this.#awaitsLogin)
      return credentialsOfSet(request.value) === null ? 'other' : 'login';
    if (kind === 'set' && this.#isLoginOfLegacyClient(request.value)) return 'login';
    return opOf(request, this.#clock.wallMs()) ?? 'read';
  }

  /** A client that is admitted without a login can log in with a token, which no ordinary value looks like. */
  #isLoginOfLegacyClient(value: Parameters<typeof credentialsOfSet>[0]): boolean {
    if (!this.#principal.isSilent || !this.#gate.legacy.admitsAnonymous(this.#principal)) return false;
    const credentials = credentialsOfSet(value);
    return (
      credentials !== null &&
      parseToken('token' in credentials ? credentials.token : credentials.password) !== null
    );
  }

  /** True if a `set` carries credentials, as in a memcached started with `-Y`. */
  get #awaitsLogin(): boolean {
    return this.#gate.access.isOn && this.#principal.userId === 0 && !this.#hasLoggedIn;
  }

  answerOther(request: MemcachedRequest): AfterAnswer {
    if (request.kind === 'stats') {
      this.#replies.line(statsLines(request.group, this.#stats.of(request.group)));
    } else if (request.kind === 'line' && request.text !== '') this.#replies.line(request.text);
    // The `set` was expected to be a login, but had no valid credentials.
    else if (request.kind === 'set')
      return this.#fail(request, unauthenticated('the value does not contain credentials'));
    return 'go-on';
  }

  keyOf(request: MemcachedRequest): string | null {
    return 'key' in request ? request.key : null;
  }

  needsLogin({ kind }: MemcachedRequest): boolean {
    return kind !== 'line';
  }

  credentials(request: MemcachedRequest): Credentials {
    const credentials = request.kind === 'set' ? credentialsOfSet(request.value) : null;
    assert(credentials !== null, 'no other request is planned as a login');
    return credentials;
  }

  answerLogin(request: MemcachedRequest, refusal: KvraftError | null): AfterAnswer {
    this.#hasLoggedIn = refusal === null;
    if ('noreply' in request && request.noreply) return 'go-on';
    if (refusal === null) this.#replies.stored();
    else if (refusal.code === 'UNAUTHENTICATED') this.#replies.line('CLIENT_ERROR authentication failure');
    else this.#replies.line(errorLine(refusal));
    return 'go-on';
  }

  answerRefused(request: MemcachedRequest, refusal: KvraftError): AfterAnswer {
    return this.#fail(request, refusal);
  }

  escalate(request: MemcachedRequest, view: ReadView): WriteOp | null {
    if (request.kind !== 'mg') return null;
    return escalatedOp(request, view.metadata(request.key), view.stampMs, this.#clock.wallMs());
  }

  answerRead(request: MemcachedRequest, outcome: ReadOutcome): AfterAnswer {
    if (request.kind === 'get') {
      if (outcome.ok) this.#get(request, outcome);
      else if (this.#isShutOut(outcome.error)) return this.#fail(request, outcome.error);
      else this.#retrievalError = outcome.error;
      this.#endRetrieval(request);
    } else if (request.kind === 'dump') {
      if (outcome.ok) return this.#dump.answer(request, outcome);
      // Close the connection, or a tool would wait forever for the end of the list.
      this.#replies.line(errorLine(outcome.error));
      return 'end';
    } else {
      assert(request.kind === 'mg' || request.kind === 'me', 'all other requests are operations');
      if (!outcome.ok) {
        this.#replies.line(errorLine(outcome.error));
        return this.#isShutOut(outcome.error) ? 'end' : 'go-on';
      }
      if (request.kind === 'mg') this.#meta.read(request, outcome);
      else this.#meta.debug(request, outcome);
    }
    return 'go-on';
  }

  answerWrite(request: MemcachedRequest, result: WriteResult | KvraftError, stampMs: number): AfterAnswer {
    if (result instanceof KvraftError) return this.#fail(request, result);
    this.#stats.countResult(request, result);
    switch (request.kind) {
      case 'gat':
        return this.#getAndTouch(request, result) ? 'go-on' : this.#fail(request, overtaken);
      case 'mg':
        return this.#meta.visited(request, result, stampMs) ? 'go-on' : this.#fail(request, overtaken);
      case 'ma':
        this.#meta.counted(request, result, stampMs);
        return 'go-on';
      case 'ms':
      case 'md':
        this.#meta.done(request, result);
        return 'go-on';
      default:
        this.#done(request, result);
        return 'go-on';
    }
  }

  /**
   * Closes the connection after an unknown outcome, so that no later request can overtake a write that may
   * still execute.
   */
  #fail(request: MemcachedRequest, error: KvraftError): AfterAnswer {
    const after = error.outcome === 'unknown' || this.#isShutOut(error) ? 'end' : 'go-on';
    if ('noreply' in request && request.noreply) return after;
    if (request.kind === 'gat' && after === 'go-on') {
      this.#retrievalError = error;
      this.#endRetrieval(request);
    } else {
      this.#replies.line(errorLine(error));
    }
    return after;
  }

  /** Clients log in when they connect, so one whose login was revoked must reconnect. */
  #isShutOut({ code }: KvraftError): boolean {
    return this.#hasLoggedIn && code === 'UNAUTHENTICATED';
  }

  #done(request: MemcachedRequest, result: WriteResult): void {
    if ('noreply' in request && request.noreply) return;
    const line = lineOf(request.kind, result);
    if (line === 'STORED') this.#replies.stored();
    else this.#replies.line(line);
  }

  #get(request: Retrieval, view: ReadView): void {
    const record = view.get(request.key);
    this.#stats.count('cmd_get');
    this.#stats.count(record === undefined ? 'get_misses' : 'get_hits');
    this.#item(request, record);
  }

  /** Returns false if the key has changed since the operation executed. */
  #getAndTouch(request: Retrieval, { status, version, record }: WriteResult): boolean {
    if (status !== 'not-found' && record?.version !== version) return false;
    this.#item(request, record);
    this.#endRetrieval(request);
    return true;
  }

  #item({ key, withVersion }: Retrieval, record: ReadRecord | undefined): void {
    if (record !== undefined && this.#retrievalError === null) this.#replies.item(key, record, withVersion);
  }

  #endRetrieval({ isLast }: Retrieval): void {
    if (!isLast) return;
    if (this.#retrievalError === null) this.#replies.end();
    else this.#replies.line(errorLine(this.#retrievalError));
    this.#retrievalError = null;
  }
}

interface DumpedKey {
  readonly key: string;
  readonly valueBytes: number;
  readonly version: number;
  /** The expiry time in Unix seconds, or 0 if the key does not expire. */
  readonly expiresAtS: number;
}

interface Form {
  readonly line: (key: DumpedKey) => string;
  readonly end: string;
}

/** The limits of one page. The byte limit applies because values are read too. */
const pageKeysMax = 1_000;
const pageBytesMax = 1_024 * 1_024;

/** Key bytes that cannot appear within a token of a line. */
// oxlint-disable-next-line no-control-regex -- these are what it is about
const unprintable = /[\0-\x20\x7f]/;

/** memcached's output formats. Slab classes and access times have no meaning here, so they are constants. */
const forms: { readonly [F in DumpRequest['form']]: Form } = {
  metadump: {
    line: ({ key, valueBytes, version, expiresAtS }) =>
      `key=${escapeBytes(key)} exp=${expiresAtS || -1} la=0 cas=${version} fetch=no cls=1 size=${key.length + valueBytes}\n`,
    end: 'END\r\n',
  },
  mgdump: {
    line: ({ key }) =>
      unprintable.test(key) ? `mg ${Buffer.from(key, 'latin1').toString('base64')} b\r\n` : `mg ${key}\r\n`,
    end: 'EN\r\n',
  },
  cachedump: {
    line: ({ key, valueBytes, expiresAtS }) =>
      unprintable.test(key) ? '' : `ITEM ${key} [${valueBytes} b; ${expiresAtS} s]\r\n`,
    end: 'END\r\n',
  },
};

/**
 * Lists all keys that the client can read, for tools that inspect memcached. Each page is built when the
 * client has capacity for it.
 */
class MemcachedDump {
  readonly #clock: Clock;
  readonly #replies: MemcachedReplies;
  /** The start of the next page, and the number of keys listed so far. */
  #next = '';
  #count = 0;

  constructor(clock: Clock, replies: MemcachedReplies) {
    this.#clock = clock;
    this.#replies = replies;
  }

  /** Replies with one page. */
  answer({ form, limit }: DumpRequest, view: ReadView): AfterAnswer {
    const { line, end } = forms[form];
    const query = {
      start: this.#next,
      end: null,
      limit: Math.min(pageKeysMax, limit - this.#count),
      bytesMax: pageBytesMax,
    };
    const scan = view.scan(query, {
      action: form,
      right: 'read',
      isPartial: true,
      isStep: this.#next !== '',
    });
    const { entries, next } = scan.page(query);
    const lines = entries.map(({ key, record }) => {
      const endsAtMs = scan.endsAtMs(record);
      const expiresAtS =
        endsAtMs === 0 ? 0 : Math.round((this.#clock.wallMs() + endsAtMs - view.stampMs) / 1_000);
      return line({ key, valueBytes: record.value.length, version: record.version, expiresAtS });
    });
    this.#replies.lines(lines.join(''));
    this.#count += entries.length;
    if (next !== null && this.#count < limit) {
      this.#next = next;
      return 'again';
    }
    this.#next = '';
    this.#count = 0;
    this.#replies.lines(end);
    return 'go-on';
  }
}
