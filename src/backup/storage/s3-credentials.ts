/**
 * Picks up rotated credentials. The SDK reads `~/.aws` once, and renews only credentials that state when they expire,
 * which those in a file never do.
 */
import type { S3Client, S3ClientConfig } from '@aws-sdk/client-s3';
import { rejectsCredentials, statusOf } from './s3-errors.ts';

/** A denial rarely means that there are newer credentials, and loading them can start a process or call a service. */
const DENIAL_RELOAD_MS_MIN = 60_000;

type ChainFactory = NonNullable<S3ClientConfig['credentialDefaultProvider']>;

/**
 * Creates a client that loads its credentials again when the service rejects them, and repeats the request if they
 * have changed. `chainOf` creates the SDK's chain of credential sources.
 */
export function withRotatingCredentials(
  chainOf: ChainFactory,
  create: (credentialDefaultProvider: ChainFactory) => S3Client,
): S3Client {
  let chain: ReturnType<ChainFactory> | null = null;
  let loadedMs = 0;
  const client = create((config: S3ClientConfig) => (properties) => {
    if (chain === null) {
      // Without `clientConfig`, single sign-on would bypass the proxy.
      const clientConfig = { requestHandler: config.requestHandler };
      chain = chainOf({ ...config, ignoreCache: true, clientConfig });
      loadedMs = performance.now();
    }
    return chain(properties);
  });
  const current = async (): Promise<string> => {
    const { accessKeyId, secretAccessKey, sessionToken } = await client.config.credentials();
    return JSON.stringify([accessKeyId, secretAccessKey, sessionToken]);
  };
  const isSuspect = (error: unknown): boolean =>
    rejectsCredentials(error) ||
    (statusOf(error) === 403 && performance.now() - loadedMs >= DENIAL_RELOAD_MS_MIN);
  client.middlewareStack.add(
    (next) => async (request) => {
      const used = await current();
      const usedChain = chain;
      try {
        return await next(request);
      } catch (error) {
        // Requests that fail together share one reload.
        if (chain === usedChain && isSuspect(error)) chain = null;
        if (chain === usedChain || (await current()) === used) throw error;
        return next(request);
      }
    },
    { step: 'initialize', name: 'rotatingCredentials' },
  );
  return client;
}
