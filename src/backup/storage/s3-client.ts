/** Configures the AWS SDK from the environment. Import this module on demand, because the SDK is large. */
import { S3Client, type S3ClientConfig } from '@aws-sdk/client-s3';
import { KvraftError } from '../../common/errors.ts';
import { withRotatingCredentials } from './s3-credentials.ts';
import { agentsOf } from './s3-network.ts';

const CONNECT_MS_MAX = 10_000;
/** A request that transfers nothing for this long is retried. */
const STALL_MS_MAX = 30_000;
/** The SDK's three attempts span less than a second, and one failed part loses a whole upload. */
const ATTEMPTS_MAX = 8;

/** Creates a client with the SDK's usual sources of credentials, region and endpoint. */
export async function createS3Client(stallMsMax = STALL_MS_MAX): Promise<S3Client> {
  const { env } = process;
  // The warning is about future versions of the SDK. Users cannot act on it, and it would corrupt --json output.
  env['AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED'] ??= 'true';
  const endpoint = env['AWS_ENDPOINT_URL_S3'] || env['AWS_ENDPOINT_URL'];
  if (endpoint && !(/^\s*https?:\/\//i.test(endpoint) && URL.canParse(endpoint)))
    throw new KvraftError(
      'INVALID_CONFIG',
      'AWS_ENDPOINT_URL must be a URL that starts with https:// or http://',
    );
  // Self-hosted services rarely have a DNS name for each bucket.
  const pathStyle = env['KVRAFT_S3_PATH_STYLE'] ?? String(Boolean(endpoint));
  if (pathStyle !== 'true' && pathStyle !== 'false')
    throw new KvraftError('INVALID_CONFIG', 'KVRAFT_S3_PATH_STYLE must be true or false');
  const defaults = new S3Client().config;
  const config: S3ClientConfig = {
    region:
      env['AWS_REGION'] || env['AWS_DEFAULT_REGION'] || (await defaults.region().catch(() => 'us-east-1')),
    followRegionRedirects: true,
    forcePathStyle: pathStyle === 'true',
    ...(!env['AWS_MAX_ATTEMPTS'] && { maxAttempts: ATTEMPTS_MAX }),
    // Uploads carry Content-MD5 instead of the newer checksums, which some compatible services reject.
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
    expectContinueHeader: false,
    requestHandler: {
      connectionTimeout: CONNECT_MS_MAX,
      socketTimeout: stallMsMax,
      ...agentsOf(env, stallMsMax),
    },
  };
  return withRotatingCredentials(
    defaults.credentialDefaultProvider,
    (credentialDefaultProvider) => new S3Client({ ...config, credentialDefaultProvider }),
  );
}
