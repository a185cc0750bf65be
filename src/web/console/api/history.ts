import { askJson } from './ask.ts';

/** Bytes, as text or in base64. */
interface Written {
  readonly value?: string;
  readonly base64?: string;
}

interface Told extends Written {
  readonly type: 'put' | 'delete' | 'expire';
  readonly version: number;
  /** Milliseconds. */
  readonly ago: number;
  /** What the key had before; null: it was not there. */
  readonly previous: (Written & { readonly version: number }) | null;
}

interface Answer {
  readonly changes: readonly Told[];
  readonly next?: number;
}

/** What a key was from one moment on. */
export interface Stage {
  readonly version: number;
  readonly kind: Told['type'];
  /** By the clock of this machine; null: longer ago than the cluster remembers changes. */
  readonly since: number | null;
  /** Null: the key was not there. */
  readonly bytes: Uint8Array<ArrayBuffer> | null;
}

export interface Stages {
  /** The newest first. */
  readonly stages: readonly Stage[];
  /** Where earlier ones begin; null: none is known. */
  readonly next: number | null;
}

const encoder = new TextEncoder();

function bytesOf({ value, base64 }: Written): Uint8Array<ArrayBuffer> | null {
  if (base64 !== undefined) return Uint8Array.from(atob(base64), (sign) => sign.charCodeAt(0));
  return value === undefined ? null : new Uint8Array(encoder.encode(value));
}

const CHANGES = 20;

/** What a key was before a version, or lately. */
export async function readStages(key: string, before: number | null, signal: AbortSignal): Promise<Stages> {
  const from = before === null ? '' : `&before=${before}`;
  const path = `v1/history/?key=${key}&values=text&limit=${CHANGES}${from}`;
  const { changes, next = null } = await askJson<Answer>('GET', path, { signal });
  const now = Date.now();
  const stages = changes.map((change): Stage => {
    const { version, type: kind, ago } = change;
    return { version, kind, since: now - ago, bytes: bytesOf(change) };
  });
  const first = next === null ? changes.at(-1)?.previous : null;
  if (first != null) {
    const { version } = first;
    stages.push({ version, kind: 'put', since: null, bytes: bytesOf(first) });
  }
  return { stages, next };
}
