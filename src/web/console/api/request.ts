import { signal } from '@preact/signals';

/** The JSON body of an error response. */
interface ErrorBody {
  readonly code?: string;
  readonly message?: string;
  readonly outcome?: 'not-applied' | 'unknown';
  readonly index?: number;
}

/** A failed request to the HTTP API (see docs/http.md). */
export class ApiError extends Error {
  /** The HTTP status, or 0 if the server did not respond. */
  readonly status: number;
  readonly code: string;
  /** `not-applied` if the request definitely had no effect. */
  readonly outcome: 'not-applied' | 'unknown';
  /** The key's current version after a failed precondition, or null if the key does not exist. */
  readonly version: number | null;
  /** The index of the operation that failed, for a batch. */
  readonly index: number | undefined;

  constructor(status: number, body: ErrorBody, version: number | null = null) {
    const {
      code = 'INTERNAL',
      message = `the server responded with status ${status}`,
      outcome = 'unknown',
      index,
    } = body;
    super(message);
    this.status = status;
    this.code = code;
    this.outcome = outcome;
    this.version = version;
    this.index = index;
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
    throw signal?.aborted === true ? error : unreachable(method);
  }
  if (!isReached.peek()) {
    isReached.value = true;
    reconnects.value++;
  }
  if (response.ok) return response;
  if (response.status === 401) unauthorizedCount.value++;
  throw await errorOf(response);
}

function unreachable(method: string): ApiError {
  isReached.value = false;
  return new ApiError(0, {
    code: 'UNREACHABLE',
    message: 'the server is not responding',
    outcome: method === 'GET' ? 'not-applied' : 'unknown',
  });
}

async function errorOf(response: Response): Promise<ApiError> {
  const body = (await response.json().catch(() => ({}))) as object;
  return new ApiError(response.status, body, versionOf(response));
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
    throw rest.signal?.aborted === true ? error : unreachable(method);
  }
}

/** Turns a server message into a sentence by adding a capital letter and a final period. */
export const sentence = (text: string): string =>
  `${text.charAt(0).toUpperCase()}${text.slice(1)}${/[.:?]$/.test(text) ? '' : '.'}`;

/** Formats an error as a sentence for display. */
export function textOfError(error: unknown): string {
  if (!(error instanceof ApiError)) return error instanceof Error ? error.message : String(error);
  const { message, outcome, status } = error;
  const text = sentence(message);
  return outcome === 'unknown' && status !== 0 ? `${text} The request may still have been applied.` : text;
}
