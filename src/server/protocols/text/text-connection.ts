import { assert } from '../../../base/assert.ts';
import { ProtectedModeError, KvraftError } from '../../../common/errors.ts';
import type { ConnectionStream } from '../../listeners/client-connection.ts';
import type { Redirects, TextRoute } from '../../listeners/redirects.ts';
import { RequestConnection, type RequestConnectionSetup } from '../../listeners/request-connection.ts';
import type { AfterAnswer, Plan, RequestHandler } from '../../listeners/request-handler.ts';
import type {
  KvService,
  ReadOutcome,
  ReadRecord,
  ReadView,
  WriteOp,
  WriteResult,
} from '../../service/kv-service.ts';
import type { Credentials } from '../../../api/wire/credentials.ts';
import type { TextDialect } from './wire/text-dialects.ts';
import { TextParser } from './wire/text-parser.ts';
import { TextReplies } from './wire/text-replies.ts';
import type {
  TextRequest,
  TextRequestLimits,
  TextReadRequest,
  TextWriteRequest,
} from './wire/text-requests.ts';

const MS_PER_S = 1_000;

/** The settings that all connections of a listener share. */
export interface TextConnectionSetup extends RequestConnectionSetup {
  readonly dialect: TextDialect;
  /** Null in a dialect that forwards. */
  readonly redirects: Redirects | null;
  readonly requestLimits: TextRequestLimits;
}

/** A connection that speaks the text protocol. */
export class TextConnection extends RequestConnection<TextRequest> {
  constructor(setup: TextConnectionSetup, stream: ConnectionStream) {
    const replies = new TextReplies();
    const principal = setup.service.gate.principal(stream.peer, 'text');
    super(setup, stream, {
      parser: new TextParser(setup.requestLimits, (limit, key) => principal.refused(limit, { key })),
      replies,
      handler: new TextHandler(setup, replies),
      principal,
    });
  }
}

const isRead = (request: TextRequest): request is TextReadRequest =>
  request.kind === 'get' || request.kind === 'getm';

/** Plans the requests of the text protocol, and answers them in one dialect. */
class TextHandler implements RequestHandler<TextRequest> {
  readonly #service: KvService;
  readonly #dialect: TextDialect;
  readonly redirects: Redirects | null;
  readonly #replies: TextReplies;

  constructor({ service, dialect, redirects }: TextConnectionSetup, replies: TextReplies) {
    this.#service = service;
    this.#dialect = dialect;
    this.redirects = redirects;
    this.#replies = replies;
  }

  /** A `noreply` write is forwarded instead of redirected, because the client would not see the redirect. */
  plan(request: TextRequest, route: TextRoute | null): Plan {
    if (request.kind === 'error') return 'other';
    if (request.kind === 'auth') return 'login';
    if (isRead(request)) return route === 'here' ? 'read' : 'other';
    return route === 'here' || request.noreply ? toWriteOp(request, this.#dialect) : 'other';
  }

  answerWrite(request: TextRequest, result: WriteResult | KvraftError): AfterAnswer {
    const { noreply } = request as TextWriteRequest;
    if (noreply) return 'go-on';
    if (result instanceof KvraftError) this.#fail(result);
    else this.#replyWrite(result);
    return 'go-on';
  }

  answerRead(request: TextRequest, outcome: ReadOutcome): AfterAnswer {
    if (outcome.ok) this.#replyRead(request as TextReadRequest, outcome);
    else this.#fail(outcome.error);
    return 'go-on';
  }

  keyOf(request: TextRequest): string {
    return (request as TextReadRequest).key;
  }

  needsLogin(): boolean {
    return false;
  }

  credentials(request: TextRequest): Credentials {
    assert(request.kind === 'auth', 'all other requests are for the store');
    return request;
  }

  answerLogin(_request: TextRequest, refusal: KvraftError | null): AfterAnswer {
    if (refusal === null) this.#replies.line('OK');
    else if (refusal instanceof ProtectedModeError) this.#fail(refusal);
    // A cluster that never had users treats `auth` as an unknown command, like the stores that these dialects imitate.
    else if (refusal.code === 'UNAUTHENTICATED' && this.#service.gate.access.version === 0)
      this.#replies.line(this.#dialect.malformed);
    else this.#fail(refusal);
    return 'go-on';
  }

  answerRefused(_request: TextRequest, refusal: KvraftError): AfterAnswer {
    this.#fail(refusal);
    return 'go-on';
  }

  answerOther(request: TextRequest, route: TextRoute | null): AfterAnswer {
    if (request.kind === 'error') {
      if (!request.noreply) this.#replies.line(this.#dialect.malformed);
      return 'go-on';
    }
    assert(route !== 'here', 'a request that is executed here is for the store');
    this.#replies.line(route === null ? this.#dialect.internal : route.redirect);
    return 'go-on';
  }

  #fail(error: KvraftError): void {
    const { code, message } = error;
    const { refused, pastQuota, internal } = this.#dialect;
    if (error instanceof ProtectedModeError) return this.#replies.line(`${refused} ${message}`);
    const isRefused = code === 'UNAUTHENTICATED' || code === 'PERMISSION_DENIED';
    this.#replies.line(isRefused ? refused : code === 'QUOTA_EXCEEDED' ? pastQuota : internal);
  }

  #replyWrite(result: WriteResult): void {
    const dialect = this.#dialect;
    switch (result.status) {
      case 'ok':
        return this.#replies.ok(result.version);
      case 'deleted':
        return this.#replies.deleted();
      case 'not-found':
        return this.#replies.line(dialect.notFound);
      case 'version-mismatch':
      case 'exists':
        return this.#replies.line(dialect.versionMismatch);
      case 'too-large':
        return this.#replies.line(dialect.malformed);
      case 'quota-exceeded':
        return this.#replies.line(dialect.pastQuota);
      default:
        return this.#replies.line(dialect.internal);
    }
  }

  #replyRead({ kind, key }: TextReadRequest, view: ReadView): void {
    const record = view.get(key);
    if (record === undefined) this.#replies.line(this.#dialect.notFound);
    else if (kind === 'get') this.#replies.value(record.value);
    else this.#replies.valueWithMeta(record.version, secondsLeft(record, view.stampMs), record.value);
  }
}

function toWriteOp(request: TextWriteRequest, { setWhen }: TextDialect): WriteOp {
  const { kind, key } = request;
  switch (kind) {
    case 'set': {
      const { value, exptimeS } = request;
      return { op: 'set', key, value, flags: 0, ttlMs: exptimeS * MS_PER_S, when: setWhen };
    }
    case 'cas': {
      const { value, exptimeS, version } = request;
      return { op: 'cas', key, value, flags: 0, ttlMs: exptimeS * MS_PER_S, version };
    }
    case 'delete':
      return { op: 'delete', key, version: 0 };
  }
}

/**
 * Whole seconds until the key expires, or 0 if it does not expire. The minimum is 1, so that a key that is
 * about to expire does not look permanent.
 */
function secondsLeft({ expiresAtMs }: ReadRecord, stampMs: number): number {
  if (expiresAtMs === 0) return 0;
  return Math.max(1, Math.ceil((expiresAtMs - stampMs) / MS_PER_S));
}
