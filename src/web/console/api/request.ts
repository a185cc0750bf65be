import { signal } from '@preact/signals';
import { KvraftError, type ErrorCode } from '../../../common/errors.ts';

/** The JSON body of an error response. */
interface ErrorBody {
  readonly code?: ErrorCode;
  readonly message?: string;
  readonly outcome?: 'not-applied' | 'unknown';
  readonly index?: number;
}

/** A failed request to the HTTP API (see docs/http.md). */
export class ApiError extends KvraftError {
  /** The HTTP status, or 0 if the server did not respond. */
  readonly status: number;

  constructor(status: number, body: ErrorBody) {
    const {
      code = status === 413 ? 'TOO_LARGE' : 'INTERNAL',
      message = `the server responded with status ${status}`,
      outcome = status === 413 ? 'not-applied' : 'unknown',
      index,
    } = body;
    super(code, message, {
      outcome,
      retryable: [0, 429, 503].includes(status),
      ...(index !== undefined && { index }),
    });
    this.status = status;
  }
}

/** True if the server that served this page responded to the last request. */
export const isReached = signal(true);

/** Incremented whenever the server becomes reachable again. */
export const reconnects = signal(0);

/** Incremented on every 401 response. */
export const unauthorizedCount = signal(0);

interface Request {
  readonly body?: BodyInit;
  readonly headers?: Readonly<Record<string, string>>;
  readonly signal?: AbortSignal | undefined;
  /** True if it does not matter whether the request was executed. Default: true for GET and HEAD. */
  readonly isHarmless?: boolean;
}

/** Sends a request to the server that served this page. Rejects with an `ApiError` or the abort reason. */
export async function callApi(method: string, path: string, request: Request = {}): Promise<Response> {
  const { body = null, headers = {}, signal = null } = request;
  let response: Response;
  try {
    response = await fetch(new URL(path, document.baseURI), {
      method,
      body,
      // This header suppresses the browser's own password prompt, and makes the server accept the request
      // through a proxy.
      headers: { 'X-Requested-With': 'fetch', ...headers },
      signal,
      cache: 'no-store',
    });
  } catch (error) {
    throw signal?.aborted === true ? error : unreachable(method, request);
  }
  if (!isReached.peek()) {
    isReached.value = true;
    reconnects.value++;
  }
  if (response.ok) return response;
  if (response.status === 401) unauthorizedCount.value++;
  const error = (await response.json().catch(() => ({}))) as ErrorBody;
  throw new ApiError(
    response.status,
    isHarmless(method, request) ? { ...error, outcome: 'not-applied' } : error,
  );
}

const isHarmless = (method: string, request: Request): boolean =>
  request.isHarmless ?? ['GET', 'HEAD'].includes(method);

function unreachable(method: string, request: Request): ApiError {
  isReached.value = false;
  return new ApiError(0, {
    code: 'UNREACHABLE',
    message: 'the server is not responding',
    outcome: isHarmless(method, request) ? 'not-applied' : 'unknown',
  });
}

/** The version of a key from its ETag. A proxy that compresses the response marks the ETag as weak. */
export function versionOf(response: Response): number | null {
  const [, version] = /^(?:W\/)?"(\d+)"$/.exec(response.headers.get('etag') ?? '') ?? [];
  return version === undefined ? null : Number(version);
}

export async function callJson<T>(
  method: string,
  path: string,
  request: Omit<Request, 'body'> & { readonly json?: object } = {},
): Promise<T> {
  const { json, headers, ...rest } = request;
  const response = await callApi(method, path, {
    ...rest,
    ...(json !== undefined && {
      body: JSON.stringify(json),
      headers: { ...headers, 'Content-Type': 'application/json' },
    }),
  });
  try {
    return (await response.json()) as T;
  } catch (error) {
    // The connection can also break in the middle of the response.
    throw rest.signal?.aborted === true ? error : unreachable(method, rest);
  }
}

/** Turns a server message into a sentence by adding a capital letter and a final period. A file name at its start stays as it is. */
export const sentence = (text: string): string =>
  `${/^\S+[.:]\w/.test(text) ? text : text.charAt(0).toUpperCase() + text.slice(1)}${/[.:?]$/.test(text) ? '' : '.'}`;

/** Formats an error as a sentence for display. */
export function textOfError(error: unknown): string {
  if (!(error instanceof KvraftError)) return error instanceof Error ? error.message : String(error);
  const text = sentence(error.message);
  return isInDoubt(error) ? `${text} The request may still have been applied.` : text;
}

/** True if a request has failed, but may have taken effect. */
export const isInDoubt = (error: unknown): boolean =>
  error instanceof KvraftError && error.outcome === 'unknown';
