/** etcd's services: their methods, with request and response types and JSON gateway paths. */
import type { Message } from './message.ts';
import * as auth from './messages/auth.ts';
import * as cluster from './messages/cluster.ts';
import * as coordination from './messages/coordination.ts';
import * as health from './messages/health.ts';
import * as kv from './messages/kv.ts';
import * as lease from './messages/lease.ts';
import * as maintenance from './messages/maintenance.ts';
import * as watch from './messages/watch.ts';

/** A method with one request and one response. */
export interface Unary<Request = unknown, Response = unknown> {
  readonly streams: false;
  readonly request: Message<Request>;
  readonly response: Message<Response>;
  /** The method's paths in the JSON gateway. */
  readonly paths: readonly string[];
  /** True if the call can wait indefinitely for another client to release something. */
  readonly waits?: boolean;
  /** True if the method needs no login, and must work for a client whose token has expired. */
  readonly ignoresToken?: boolean;
  /** For a stream: each request gets exactly one response, and counts as in flight until then. */
  readonly answersEach?: boolean;
  /** Whether etcd serves the request without its log, so that only the limit of a gRPC message applies. */
  readonly onlyReads?: (request: never) => boolean;
}

/** A method with any number of responses, and possibly any number of requests. */
export interface Streaming<Request = unknown, Response = unknown> extends Omit<
  Unary<Request, Response>,
  'streams'
> {
  readonly streams: true;
}

export type Method = Unary | Streaming;

const unary = <Request, Response>(
  request: Message<Request>,
  response: Message<Response>,
  ...paths: readonly string[]
): Unary<Request, Response> => ({ streams: false, request, response, paths });

const streaming = <Request, Response>(
  request: Message<Request>,
  response: Message<Response>,
  ...paths: readonly string[]
): Streaming<Request, Response> => ({ streams: true, request, response, paths });

const READ = { onlyReads: (): boolean => true };

const hasOnlyRanges = ({ success, failure }: kv.TxnRequest): boolean =>
  [...success, ...failure].every((op) => op.request_range !== undefined);

export const services = {
  'etcdserverpb.KV': {
    Range: { ...unary(kv.RangeRequest, kv.RangeResponse, '/v3/kv/range'), ...READ },
    RangeStream: { ...streaming(kv.RangeRequest, kv.RangeStreamResponse), ...READ },
    Put: unary(kv.PutRequest, kv.PutResponse, '/v3/kv/put'),
    DeleteRange: unary(kv.DeleteRangeRequest, kv.DeleteRangeResponse, '/v3/kv/deleterange'),
    Txn: { ...unary(kv.TxnRequest, kv.TxnResponse, '/v3/kv/txn'), onlyReads: hasOnlyRanges },
    Compact: unary(kv.CompactionRequest, kv.CompactionResponse, '/v3/kv/compaction'),
  },
  'etcdserverpb.Watch': {
    Watch: { ...streaming(watch.WatchRequest, watch.WatchResponse, '/v3/watch'), ...READ },
  },
  'etcdserverpb.Lease': {
    LeaseGrant: unary(lease.LeaseGrantRequest, lease.LeaseGrantResponse, '/v3/lease/grant'),
    LeaseRevoke: unary(
      lease.LeaseRevokeRequest,
      lease.LeaseRevokeResponse,
      '/v3/lease/revoke',
      '/v3/kv/lease/revoke',
    ),
    LeaseKeepAlive: {
      ...streaming(lease.LeaseKeepAliveRequest, lease.LeaseKeepAliveResponse, '/v3/lease/keepalive'),
      answersEach: true,
    },
    LeaseTimeToLive: unary(
      lease.LeaseTimeToLiveRequest,
      lease.LeaseTimeToLiveResponse,
      '/v3/lease/timetolive',
      '/v3/kv/lease/timetolive',
    ),
    LeaseLeases: unary(
      lease.LeaseLeasesRequest,
      lease.LeaseLeasesResponse,
      '/v3/lease/leases',
      '/v3/kv/lease/leases',
    ),
  },
  'etcdserverpb.Cluster': {
    MemberAdd: unary(cluster.MemberAddRequest, cluster.MemberAddResponse, '/v3/cluster/member/add'),
    MemberRemove: unary(
      cluster.MemberRemoveRequest,
      cluster.MemberRemoveResponse,
      '/v3/cluster/member/remove',
    ),
    MemberUpdate: unary(
      cluster.MemberUpdateRequest,
      cluster.MemberUpdateResponse,
      '/v3/cluster/member/update',
    ),
    MemberList: unary(cluster.MemberListRequest, cluster.MemberListResponse, '/v3/cluster/member/list'),
    MemberPromote: unary(
      cluster.MemberPromoteRequest,
      cluster.MemberPromoteResponse,
      '/v3/cluster/member/promote',
    ),
  },
  'etcdserverpb.Maintenance': {
    Alarm: unary(maintenance.AlarmRequest, maintenance.AlarmResponse, '/v3/maintenance/alarm'),
    Status: unary(maintenance.StatusRequest, maintenance.StatusResponse, '/v3/maintenance/status'),
    Defragment: unary(
      maintenance.DefragmentRequest,
      maintenance.DefragmentResponse,
      '/v3/maintenance/defragment',
    ),
    // Hash has no gateway path. Its path in etcd serves HashKV, whose response has the same fields and one more.
    Hash: unary(maintenance.HashRequest, maintenance.HashResponse),
    HashKV: unary(
      maintenance.HashKVRequest,
      maintenance.HashKVResponse,
      '/v3/maintenance/hashkv',
      '/v3/maintenance/hash',
    ),
    Snapshot: streaming(
      maintenance.SnapshotRequest,
      maintenance.SnapshotResponse,
      '/v3/maintenance/snapshot',
    ),
    MoveLeader: unary(
      maintenance.MoveLeaderRequest,
      maintenance.MoveLeaderResponse,
      '/v3/maintenance/transfer-leadership',
    ),
    Downgrade: unary(
      maintenance.DowngradeRequest,
      maintenance.DowngradeResponse,
      '/v3/maintenance/downgrade',
    ),
  },
  'etcdserverpb.Auth': {
    AuthEnable: unary(auth.AuthEnableRequest, auth.AuthEnableResponse, '/v3/auth/enable'),
    AuthDisable: unary(auth.AuthDisableRequest, auth.AuthDisableResponse, '/v3/auth/disable'),
    AuthStatus: unary(auth.AuthStatusRequest, auth.AuthStatusResponse, '/v3/auth/status'),
    Authenticate: {
      ...unary(auth.AuthenticateRequest, auth.AuthenticateResponse, '/v3/auth/authenticate'),
      ignoresToken: true,
    },
    UserAdd: unary(auth.AuthUserAddRequest, auth.AuthUserAddResponse, '/v3/auth/user/add'),
    UserGet: unary(auth.AuthUserGetRequest, auth.AuthUserGetResponse, '/v3/auth/user/get'),
    UserList: unary(auth.AuthUserListRequest, auth.AuthUserListResponse, '/v3/auth/user/list'),
    UserDelete: unary(auth.AuthUserDeleteRequest, auth.AuthUserDeleteResponse, '/v3/auth/user/delete'),
    UserChangePassword: unary(
      auth.AuthUserChangePasswordRequest,
      auth.AuthUserChangePasswordResponse,
      '/v3/auth/user/changepw',
    ),
    UserGrantRole: unary(
      auth.AuthUserGrantRoleRequest,
      auth.AuthUserGrantRoleResponse,
      '/v3/auth/user/grant',
    ),
    UserRevokeRole: unary(
      auth.AuthUserRevokeRoleRequest,
      auth.AuthUserRevokeRoleResponse,
      '/v3/auth/user/revoke',
    ),
    RoleAdd: unary(auth.AuthRoleAddRequest, auth.AuthRoleAddResponse, '/v3/auth/role/add'),
    RoleGet: unary(auth.AuthRoleGetRequest, auth.AuthRoleGetResponse, '/v3/auth/role/get'),
    RoleList: unary(auth.AuthRoleListRequest, auth.AuthRoleListResponse, '/v3/auth/role/list'),
    RoleDelete: unary(auth.AuthRoleDeleteRequest, auth.AuthRoleDeleteResponse, '/v3/auth/role/delete'),
    RoleGrantPermission: unary(
      auth.AuthRoleGrantPermissionRequest,
      auth.AuthRoleGrantPermissionResponse,
      '/v3/auth/role/grant',
    ),
    RoleRevokePermission: unary(
      auth.AuthRoleRevokePermissionRequest,
      auth.AuthRoleRevokePermissionResponse,
      '/v3/auth/role/revoke',
    ),
  },
  'v3lockpb.Lock': {
    Lock: { ...unary(coordination.LockRequest, coordination.LockResponse, '/v3/lock/lock'), waits: true },
    Unlock: unary(coordination.UnlockRequest, coordination.UnlockResponse, '/v3/lock/unlock'),
  },
  'v3electionpb.Election': {
    Campaign: {
      ...unary(coordination.CampaignRequest, coordination.CampaignResponse, '/v3/election/campaign'),
      waits: true,
    },
    Proclaim: unary(coordination.ProclaimRequest, coordination.ProclaimResponse, '/v3/election/proclaim'),
    Leader: unary(coordination.LeaderRequest, coordination.LeaderResponse, '/v3/election/leader'),
    Observe: streaming(coordination.LeaderRequest, coordination.LeaderResponse, '/v3/election/observe'),
    Resign: unary(coordination.ResignRequest, coordination.ResignResponse, '/v3/election/resign'),
  },
  'grpc.health.v1.Health': {
    Check: { ...unary(health.HealthCheckRequest, health.HealthCheckResponse), ignoresToken: true },
    Watch: { ...streaming(health.HealthCheckRequest, health.HealthCheckResponse), ignoresToken: true },
  },
} as const;

export type Services = typeof services;
export type ServiceName = keyof Services;
