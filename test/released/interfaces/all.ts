import { aclRules } from './acl-rules.ts';
import { administration } from './administration.ts';
import { backups } from './backups.ts';
import { caches } from './caches.ts';
import { chartObjects } from './chart-objects.ts';
import { chartValues } from './chart-values.ts';
import { collections } from './collections.ts';
import { commandLine } from './command-line.ts';
import { commands } from './commands.ts';
import { configuration } from './configuration.ts';
import { databases } from './databases.ts';
import { diagnosis, problemCodes } from './diagnosis.ts';
import { environment } from './environment.ts';
import { etcdGateway, etcdGrpc } from './etcd.ts';
import { exitCodes } from './exit-codes.ts';
import { exportedNames } from './exports.ts';
import { http } from './http.ts';
import { imageVariables } from './image-variables.ts';
import { image } from './image.ts';
import { adoption, install } from './install.ts';
import type { Interface } from './interface.ts';
import { checkedHistories } from './histories.ts';
import { log } from './log.ts';
import { managedCluster } from './managed-cluster.ts';
import { memcachedProtocol } from './memcached-protocol.ts';
import { monitorStatus } from './monitor-status.ts';
import { openApi } from './openapi.ts';
import { peerMessages } from './peer-messages.ts';
import { recovery } from './recovery.ts';
import { redisMigration } from './redis-migration.ts';
import { redisReplicas } from './redis-replicas.ts';
import { redisDirectives, redisServer } from './redis-server.ts';
import { redisResp2, redisResp3 } from './redis.ts';
import { rpc } from './rpc.ts';
import { s3Variables } from './s3-variables.ts';
import { secureCluster } from './secure-cluster.ts';
import { sentinelPort } from './sentinel-port.ts';
import { settings } from './settings.ts';
import { textProtocol } from './text-protocol.ts';
import { typedClient } from './typed-client.ts';
import { users } from './users.ts';

/** Every public interface except the TypeScript types. The order matters: a status includes the metrics and flushes of earlier requests. */
export const interfaces = [
  exportedNames,
  commandLine,
  exitCodes,
  problemCodes,
  environment,
  configuration,
  peerMessages,
  textProtocol,
  memcachedProtocol,
  http,
  openApi,
  rpc,
  etcdGateway,
  etcdGrpc,
  redisResp2,
  redisResp3,
  typedClient,
  commands,
  collections,
  users,
  settings,
  administration,
  monitorStatus,
  checkedHistories,
  log,
  diagnosis,
  caches,
  databases,
  aclRules,
  backups,
  s3Variables,
  redisMigration,
  redisDirectives,
  redisServer,
  redisReplicas,
  sentinelPort,
  secureCluster,
  managedCluster,
  install,
  adoption,
  recovery,
  chartValues,
  chartObjects,
  image,
  imageVariables,
] as readonly Interface<unknown>[];
