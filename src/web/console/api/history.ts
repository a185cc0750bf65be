import { fromBase64 } from '../keys/key-text.ts';
import { callJson } from './request.ts';
import { freshOrStale, STALE } from './stale-reads.ts';

/** A value, as text or base64. */
interface Written {
  readonly value?: string;
  readonly base64?: string;
  readonly collection?: string;
}

interface ChangeJson extends Written {
  readonly type: 'put' | 'delete' | 'expire';
  readonly version: number;
  /** The age of the change in milliseconds. */
  readonly ago: number;
  /** The key's previous value, or null if the key did not exist. */
  readonly previous: (Written & { readonly version: number }) | null;
}

interface ResponseBody {
  readonly changes: readonly ChangeJson[];
  readonly next?: number;
}

/** One version in a key's history. */
export interface Revision {
  readonly version: number;
  readonly kind: ChangeJson['type'];
  /** When the version was written, by the local clock. Null if that change has been compacted, or is on the next page. */
  readonly since: number | null;
  /** Null if the key was deleted or had expired. */
  readonly bytes: Uint8Array<ArrayBuffer> | null;
  /** If present, `bytes` only describes a Redis collection of this type. */
  readonly collection: string | undefined;
}

export interface RevisionPage {
  /** Ordered from newest to oldest. */
  readonly revisions: readonly Revision[];
  /** The cursor for older versions, or null if there are none. */
  readonly next: number | null;
}

const encoder = new TextEncoder();

function bytesOf({ value, base64 }: Written): Uint8Array<ArrayBuffer> | null {
  if (base64 !== undefined) return fromBase64(base64);
  return value === undefined ? null : new Uint8Array(encoder.encode(value));
}

const CHANGES = 20;

/** Fetches a page of a key's history: the versions older than `before`, or the latest ones. */
export async function readRevisions(
  key: string,
  before: number | null,
  signal: AbortSignal,
): Promise<RevisionPage> {
  const from = before === null ? '' : `&before=${before}`;
  const path = `v1/history/?key=${key}&values=text&limit=${CHANGES}${from}`;
  const { changes, next = null } = await freshOrStale(signal, (signal, isStale) =>
    callJson<ResponseBody>('GET', isStale ? `${path}&${STALE}` : path, { signal }),
  );
  const now = Date.now();
  const revisions = changes.map((change): Revision => {
    const { version, type: kind, ago } = change;
    return { version, kind, since: now - ago, bytes: bytesOf(change), collection: change.collection };
  });
  // A large value fills a page with its deletion, and would otherwise be restorable only from the next one.
  const first = changes.at(-1)?.previous;
  if (first != null) {
    const { version } = first;
    revisions.push({
      version,
      kind: 'put',
      since: null,
      bytes: bytesOf(first),
      collection: first.collection,
    });
  }
  return { revisions, next };
}
