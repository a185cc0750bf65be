/** Interprets the errors of S3 and of compatible services, which name the same causes differently. */
import type { S3ServiceException } from '@aws-sdk/client-s3';
import { KvraftError, messageOf, type ErrorCode } from '../../common/errors.ts';

const EXPIRED = ['ExpiredToken', 'TokenRefreshRequired'];
const REVOKED = [
  'InvalidAccessKeyId',
  'InvalidSecurity',
  'InvalidToken',
  'InvalidTokenId',
  'SignatureDoesNotMatch',
];
/** Temporary failures that have a status of 400 or 409. */
const TRANSIENT = ['RequestTimeout', 'IncompleteBody', 'BadDigest', 'OperationAborted'];
/** Google Cloud Storage and R2 have error names for locks. Amazon S3 and MinIO mention them only in the message. */
const LOCKED =
  /RetentionPolicyNotMet|ObjectUnder(?:ActiveHold|Retention)|ObjectLocked|protected by object lock|WORM protected/i;

/** The codes of Node.js for a certificate from an unknown CA. */
const UNTRUSTED = /SELF_SIGNED_CERT|UNABLE_TO_GET_ISSUER|UNABLE_TO_VERIFY_LEAF/;

const nameOf = (error: unknown): string => (error instanceof Error ? error.name : '');

/** Undefined if there was no response. */
export const statusOf = (error: unknown): number | undefined =>
  (error as Partial<S3ServiceException>).$metadata?.httpStatusCode;

export const rejectsCredentials = (error: unknown): boolean =>
  statusOf(error) === 401 || [...EXPIRED, ...REVOKED].includes(nameOf(error));

/** True if a retention period or a hold forbids deleting or replacing the object. */
export const isLocked = (error: unknown): boolean =>
  statusOf(error) !== undefined && LOCKED.test(`${nameOf(error)} ${messageOf(error)}`);

export function classify(error: unknown): { code: ErrorCode; reason: string; retryable?: boolean } {
  const name = nameOf(error);
  const [message = ''] = messageOf(error).split('\n');
  if (error instanceof KvraftError) return { code: error.code, reason: message };
  if (name === 'CredentialsProviderError') {
    const reason = `${message}; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE`;
    // The service that issues a role's credentials may only be down for a moment.
    return { code: 'INVALID_CONFIG', reason, retryable: true };
  }
  const status = statusOf(error);
  if (status === undefined) {
    const advice = UNTRUSTED.test((error as NodeJS.ErrnoException).code ?? '')
      ? "; set AWS_CA_BUNDLE to a file with the certificate of the service's CA"
      : '';
    return { code: 'UNREACHABLE', reason: message + advice, retryable: true };
  }
  const reason = `${message} (${name}, HTTP ${status})`;
  if (isLocked(error))
    return { code: 'PERMISSION_DENIED', reason: `a retention period or a hold locks it: ${reason}` };
  if (EXPIRED.includes(name)) {
    const advice = 'renew the credentials in ~/.aws, or restart the command with new ones';
    return { code: 'INVALID_CONFIG', reason: `${reason}; ${advice}` };
  }
  if (status === 401 || status === 403) return { code: 'PERMISSION_DENIED', reason };
  if (status === 404) return { code: 'NOT_FOUND', reason };
  if (status === 407)
    return { code: 'INVALID_CONFIG', reason: 'the proxy needs a valid user name and password in HTTP_PROXY' };
  if (status === 412) return { code: 'VERSION_MISMATCH', reason: 'it was replaced during the download' };
  const isTransient =
    status < 300 || status >= 500 || status === 408 || status === 429 || TRANSIENT.includes(name);
  return { code: isTransient ? 'UNREACHABLE' : 'INVALID_CONFIG', reason, retryable: isTransient };
}
