import { nodeClock } from '../base/node-clock.ts';
import { randomPrng } from '../base/random-prng.ts';
import { invalid } from '../common/errors.ts';
import { openTls } from '../common/tls/open-tls.ts';
import type { ClientTls } from '../common/tls/tls-files.ts';
import type { Client } from './client.ts';
import { checkNames } from './input.ts';
import { openClient } from './open-client.ts';
import { optionNames } from './option-names.ts';
import type { ConnectOptions } from './options.ts';
import { tcpDial } from './tcp-dial.ts';

/**
 * Connects to a cluster, and resolves once a server has responded. Rejects with:
 *
 * - `INVALID_ARGUMENT` if an option is invalid.
 * - `INVALID_CONFIG` if the files in `tls` cannot be used.
 * - `UNREACHABLE` if no server responds within `connectTimeout`, or immediately if none has a trusted
 *   certificate.
 * - `WRONG_CLUSTER`, `UNSUPPORTED_VERSION` or `PROTOCOL`, immediately, if every address leads to another
 *   cluster, an incompatible version, or something other than kvraft.
 * - `ABORTED` if `signal` is aborted.
 */
export async function connect(options: ConnectOptions): Promise<Client> {
  const prng = randomPrng();
  // `openClient` validates the other options.
  const tls = await openTls(tlsFiles((options as Partial<ConnectOptions> | undefined)?.tls));
  return openClient(options, { clock: nodeClock, prng, dial: tcpDial(tls) });
}

/** Validates `tls` for JavaScript callers, because a misspelled option would silently weaken the connection. */
function tlsFiles(tls: unknown): ClientTls | null {
  if (tls === undefined) return null;
  checkNames(tls, optionNames.tls);
  const { checksHost = true, ...files } = tls as ClientTls;
  if (Object.values(files).some((file) => typeof file !== 'string'))
    throw invalid('tls must be { ca, cert, key }, where each is the path of a PEM file');
  if (typeof checksHost !== 'boolean' || (!checksHost && files.ca === undefined))
    throw invalid('tls.checksHost must be a boolean, and can be false only with your own ca');
  return { ...files, checksHost };
}
