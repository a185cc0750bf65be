/** etcd's errors. Its clients compare both the codes and the texts. */
import { ProtectedModeError, type ErrorCode, type KvraftError } from '../../../common/errors.ts';

/** The status codes of gRPC. */
export const grpcCode = {
  ok: 0,
  cancelled: 1,
  unknown: 2,
  invalidArgument: 3,
  deadlineExceeded: 4,
  notFound: 5,
  permissionDenied: 7,
  resourceExhausted: 8,
  failedPrecondition: 9,
  outOfRange: 11,
  unimplemented: 12,
  internal: 13,
  unavailable: 14,
  dataLoss: 15,
  unauthenticated: 16,
} as const;

export class EtcdError extends Error {
  readonly code: number;

  constructor(code: keyof typeof grpcCode, message: string) {
    super(message);
    this.code = grpcCode[code];
  }
}

const texts = {
  emptyKey: ['invalidArgument', 'key is not provided'],
  keyNotFound: ['invalidArgument', 'key not found'],
  valueProvided: ['invalidArgument', 'value is provided'],
  leaseProvided: ['invalidArgument', 'lease is provided'],
  tooManyOps: ['invalidArgument', 'too many operations in txn request'],
  duplicateKey: ['invalidArgument', 'duplicate key given in txn request'],
  compacted: ['outOfRange', 'mvcc: required revision has been compacted'],
  futureRevision: ['outOfRange', 'mvcc: required revision is a future revision'],
  noSpace: ['resourceExhausted', 'mvcc: database space exceeded'],
  leaseNotFound: ['notFound', 'requested lease not found'],
  leaseExists: ['failedPrecondition', 'lease already exists'],
  leaseTtlTooLarge: ['outOfRange', 'too large lease TTL'],
  memberNotFound: ['notFound', 'member not found'],
  memberNotLearner: ['failedPrecondition', 'can only promote a learner member'],
  peerUrlExists: ['failedPrecondition', 'Peer URLs already exists'],
  badMemberUrls: ['invalidArgument', 'given member URLs are invalid'],
  badLeaderTransferee: ['failedPrecondition', 'bad leader transferee'],
  requestTooLarge: ['invalidArgument', 'request is too large'],
  tooManyRequests: ['resourceExhausted', 'too many requests'],
  userEmpty: ['invalidArgument', 'user name is empty'],
  userExists: ['failedPrecondition', 'user name already exists'],
  userNotFound: ['failedPrecondition', 'user name not found'],
  roleEmpty: ['invalidArgument', 'role name is empty'],
  roleExists: ['failedPrecondition', 'role name already exists'],
  roleNotFound: ['failedPrecondition', 'role name not found'],
  roleNotGranted: ['failedPrecondition', 'role is not granted to the user'],
  permissionNotGiven: ['invalidArgument', 'permission not given'],
  permissionNotGranted: ['failedPrecondition', 'permission is not granted to the role'],
  rootUserNotExist: ['failedPrecondition', 'root user does not exist'],
  rootRoleNotExist: ['failedPrecondition', 'root user does not have root role'],
  authFailed: ['invalidArgument', 'authentication failed, invalid user ID or password'],
  authNotEnabled: ['failedPrecondition', 'authentication is not enabled'],
  invalidAuthManagement: ['invalidArgument', 'invalid auth management'],
  oldAuthRevision: ['invalidArgument', 'revision of auth store is old'],
  permissionDenied: ['permissionDenied', 'permission denied'],
  invalidAuthToken: ['unauthenticated', 'invalid auth token'],
  noLeader: ['unavailable', 'no leader'],
  notCapable: ['unavailable', 'not capable'],
  stopped: ['unavailable', 'server stopped'],
  timeout: ['unavailable', 'request timed out'],
  corrupt: ['dataLoss', 'corrupt cluster'],
} as const satisfies Readonly<Record<string, readonly [keyof typeof grpcCode, string]>>;

/** Creates one of etcd's own errors. */
export function refusal(name: keyof typeof texts): EtcdError {
  const [code, text] = texts[name];
  return new EtcdError(code, `etcdserver: ${text}`);
}

/**
 * etcd's equivalent of each error. If it has none, the error keeps its message and gets the gRPC status named here. There is no default,
 * so a new error code does not compile without a row.
 */
const equivalents: Readonly<
  Record<ErrorCode, keyof typeof texts | { readonly status: keyof typeof grpcCode }>
> = {
  TIMEOUT: 'timeout',
  NOT_LEADER: 'noLeader',
  UNREACHABLE: 'noLeader',
  RESTORING: 'notCapable',
  UNSUPPORTED_VERSION: 'notCapable',
  OVERLOADED: 'tooManyRequests',
  NO_SPACE: 'noSpace',
  QUOTA_EXCEEDED: 'noSpace',
  STOPPED: 'stopped',
  SESSION_EXPIRED: 'timeout',
  UNAUTHENTICATED: 'invalidAuthToken',
  PERMISSION_DENIED: 'permissionDenied',
  TOO_LARGE: 'requestTooLarge',
  COMPACTED: 'compacted',
  STORE_DAMAGED: 'corrupt',
  LOG_DAMAGED: 'corrupt',
  LEASE_LOST: 'leaseNotFound',
  INVALID_ARGUMENT: { status: 'invalidArgument' },
  NOT_FOUND: { status: 'notFound' },
  VERSION_MISMATCH: { status: 'failedPrecondition' },
  EXISTS: { status: 'failedPrecondition' },
  NOT_A_NUMBER: { status: 'failedPrecondition' },
  WRONG_TYPE: { status: 'failedPrecondition' },
  FENCED: { status: 'failedPrecondition' },
  LOCK_LOST: { status: 'failedPrecondition' },
  SNAPSHOT_EXPIRED: { status: 'unavailable' },
  CLOSED: { status: 'unavailable' },
  ABORTED: { status: 'cancelled' },
  INVALID_CONFIG: { status: 'internal' },
  WRONG_CLUSTER: { status: 'internal' },
  WRONG_INCARNATION: { status: 'internal' },
  DATA_LOCKED: { status: 'internal' },
  PROTOCOL: { status: 'internal' },
  INTERNAL: { status: 'internal' },
};

/** Converts an error to its etcd equivalent. `isSilent` is true if the client presented no credentials. */
export function etcdErrorOf(error: EtcdError | KvraftError, isSilent = false): EtcdError {
  if (error instanceof EtcdError) return error;
  // Clients log in again after the status Unauthenticated, which would not help.
  if (error instanceof ProtectedModeError) return new EtcdError('permissionDenied', error.message);
  if (error.code === 'UNAUTHENTICATED' && isSilent) return refusal('userEmpty');
  if (error.code === 'QUOTA_EXCEEDED' && error.retryable) return refusal('tooManyRequests');
  const equivalent = equivalents[error.code];
  return typeof equivalent === 'string'
    ? refusal(equivalent)
    : new EtcdError(equivalent.status, error.message);
}
