/** Takes the servers of an adopted cluster through the modes of TLS, without a restart (docs/adr/0082-adoption.md). */
import { repeat } from '../../base/retry.ts';
import type { TlsMode } from '../../common/tls/tls-mode.ts';
import type { Tls } from '../../common/tls/tls.ts';
import type { Address } from '../../replication/net/tcp-sockets.ts';
import { statusesOf } from '../peers/admin-client.ts';
import type { ServerStatus } from '../status/status.ts';

const CHECK_EVERY_MS = 1_000;

/** `others` has the mode of each other member, or null if it does not answer over TLS. */
export function nextTlsMode(own: TlsMode, others: readonly (TlsMode | null)[]): TlsMode {
  // A server requires TLS only after it has seen that all others connect with it.
  if (others.includes('require')) return 'require';
  if (others.includes(null)) return own;
  return own === 'prefer' && others.every((mode) => mode === 'prefer') ? 'require' : 'prefer';
}

export interface PeerTlsSetup {
  readonly tls: Tls;
  /** The peer ports of the other members. */
  readonly others: () => readonly Address[];
  readonly onMode: (mode: TlsMode) => void;
}

/** Runs until the server requires TLS. Returns a function that stops it. */
export function advancePeerTls({ tls, others, onMode }: PeerTlsSetup): () => void {
  const controller = new AbortController();
  const { signal } = controller;
  const modeAt = async (address: Address): Promise<TlsMode | null> =>
    (await statusesOf<ServerStatus>([{ ...address, tls: tls.withMode('require') }]))[0]?.tls?.mode ?? null;
  const check = async (): Promise<void> => {
    const mode = nextTlsMode(tls.mode, await Promise.all(others().map(modeAt)));
    if (signal.aborted) return;
    if (mode !== tls.mode) onMode((tls.mode = mode));
    if (mode === 'require') controller.abort();
  };
  void repeat(check, { delayMs: CHECK_EVERY_MS, signal });
  return () => controller.abort();
}
