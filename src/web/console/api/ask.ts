import { signal } from '@preact/signals';

/** The body of an error. */
interface Told {
  readonly code?: string;
  readonly message?: string;
  readonly outcome?: 'not-applied' | 'unknown';
  readonly index?: number;
}

/** Why a server did not do what it was asked for: docs/http.md. */
export class Refusal extends Error {
  /** 0: it did not answer. */
  readonly status: number;
  readonly code: string;
  /** Whether the request surely was not executed. */
  readonly outcome: 'not-applied' | 'unknown';
  /** Of the key, where a condition did not hold; null: there is no such key. */
  readonly version: number | null;
  /** Of several operations, the one that could not be done. */
  readonly index: number | undefined;

  constructor(status: number, told: Told, version: number | null = null) {
    const { code = 'INTERNAL', message = `the server answered ${status}`, outcome = 'unknown', index } = told;
    super(message);
    this.status = status;
    this.code = code;
    this.outcome = outcome;
    this.version = version;
    this.index = index;
  }
}

/** Whether the server that this page came from has answered last time. */
export const isReached = signal(true);

/** Counts up whenever the server answers again after it did not. */
export const returns = signal(0);

/** Counts up whenever the server says that it has to know who is asking. */
export const strangers = signal(0);

interface Request {
  readonly body?: BodyInit;
  readonly headers?: Readonly<Record<string, string>>;
  readonly signal?: AbortSignal | undefined;
}

/** Asks the server that this page came from. Rejects with a `Refusal`, or with what `signal` was aborted for. */
export async function ask(method: string, path: string, request: Request = {}): Promise<Response> {
  const { body = null, headers = {}, signal = null } = request;
  let response: Response;
  try {
    response = await fetch(new URL(path, document.baseURI), {
      method,
      body,
      // The server then asks for no password by a box of the browser's own, and accepts the request from behind a proxy.
      headers: { 'X-Requested-With': 'fetch', ...headers },
      signal,
      cache: 'no-store',
    });
  } catch (error) {
    if (signal?.aborted === true) throw error;
    isReached.value = false;
    throw new Refusal(0, {
      code: 'UNREACHABLE',
      message: 'this server does not answer',
      outcome: method === 'GET' ? 'not-applied' : 'unknown',
    });
  }
  if (!isReached.peek()) {
    isReached.value = true;
    returns.value++;
  }
  if (response.ok) return response;
  if (response.status === 401) strangers.value++;
  throw await refusalOf(response);
}

async function refusalOf(response: Response): Promise<Refusal> {
  const told = (await response.json().catch(() => ({}))) as object;
  return new Refusal(response.status, told, versionOf(response));
}

/** The version of a key from its ETag. A proxy that compresses the response marks the ETag as weak. */
export function versionOf(response: Response): number | null {
  const [, version] = /^(?:W\/)?"(\d+)"$/.exec(response.headers.get('etag') ?? '') ?? [];
  return version === undefined ? null : Number(version);
}

export async function askJson<T>(
  method: string,
  path: string,
  request: Omit<Request, 'body'> & { readonly json?: object } = {},
): Promise<T> {
  const { json, headers, ...rest } = request;
  const response = await ask(method, path, {
    ...rest,
    ...(json !== undefined && {
      body: JSON.stringify(json),
      headers: { ...headers, 'Content-Type': 'application/json' },
    }),
  });
  return (await response.json()) as T;
}

/** Servers say things as parts of sentences. */
export const sentence = (text: string): string =>
  `${text.charAt(0).toUpperCase()}${text.slice(1)}${/[.:?]$/.test(text) ? '' : '.'}`;

/** What went wrong, as a sentence. */
export function textOfError(error: unknown): string {
  if (!(error instanceof Refusal)) return error instanceof Error ? error.message : String(error);
  const { message, outcome, status } = error;
  const text = sentence(message);
  return outcome === 'unknown' && status !== 0 ? `${text} It may have been done all the same.` : text;
}
