import { aofProtocol } from './aof.ts';
import { etcdProtocol } from './etcd.ts';
import type { FuzzProtocol } from './fuzz.ts';
import { httpProtocol } from './http.ts';
import { inputProtocol } from './input.ts';
import { memcachedBinaryProtocol, memcachedProtocol } from './memcached.ts';
import { rdbProtocol } from './rdb.ts';
import { redisProtocol } from './redis.ts';
import { rpcProtocol } from './rpc.ts';
import { textProtocol } from './text.ts';
import { textSocketsProtocol } from './text-sockets.ts';
import { usersProtocol } from './users.ts';

/** The fuzzers that run within this process. */
export const protocols: readonly FuzzProtocol[] = [
  aofProtocol,
  etcdProtocol,
  httpProtocol,
  inputProtocol,
  memcachedProtocol,
  memcachedBinaryProtocol,
  rdbProtocol,
  redisProtocol,
  rpcProtocol,
  textProtocol,
  textSocketsProtocol,
  usersProtocol,
];
