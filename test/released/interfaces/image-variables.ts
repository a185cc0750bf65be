import { spawnSync } from 'node:child_process';
import { cpSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { FileInterface } from './interface.ts';

interface Start {
  readonly environment: Readonly<Record<string, string>>;
  /** The arguments after `redis-server`. */
  readonly command?: readonly string[];
}

/** The files in the container's working directory. */
const FILES = { password: 'from a file\n', empty: '' };

/** Bitnami's settings, each with a value that stops the container, and one that changes nothing. */
const UNSUPPORTED = {
  TLS_ENABLED: ['yes', 'no'],
  ACLFILE: ['users.acl', ''],
  DISABLE_COMMANDS: ['FLUSHALL', ''],
  ALLOW_REMOTE_CONNECTIONS: ['no', 'yes'],
  REPLICATION_MODE: ['replica', 'master'],
};

const starts: readonly Start[] = [
  { environment: {} },
  ...['REDIS', 'VALKEY', 'KVRAFT'].flatMap((prefix) => [
    { environment: { [`${prefix}_PASSWORD`]: 'two words' } },
    { environment: { [`${prefix}_PASSWORD_FILE`]: 'password' } },
  ]),
  { environment: { REDIS_PASSWORD: 'a', VALKEY_PASSWORD: 'b' } },
  { environment: { REDIS_PASSWORD: 'a', KVRAFT_PASSWORD: 'b' } },
  { environment: { REDIS_PASSWORD: 'a', REDIS_PASSWORD_FILE: 'password' } },
  { environment: { REDIS_PASSWORD_FILE: 'empty' } },
  { environment: { REDIS_ARGS: '--bind *', REDIS_EXTRA_FLAGS: '--appendonly yes' } },
  { environment: { VALKEY_EXTRA_FLAGS: '--appendonly yes' }, command: ['--port', '7000'] },
  ...[['--port', '7000'], ['--use-data'], ['--skip-unsupported']].map((command) => ({
    environment: { REDIS_PASSWORD: 'a', REDIS_ARGS: '--timeout 1' },
    command,
  })),
  ...Object.entries(UNSUPPORTED).flatMap(([name, values]) =>
    values.map((value) => ({ environment: { [`REDIS_${name}`]: value } })),
  ),
  {
    environment: { REDIS_PORT_NUMBER: '6380', VALKEY_AOF_ENABLED: 'yes', REDIS_OVERRIDES_FILE: 'more.conf' },
  },
  { environment: { REDIS_RDB_POLICY: '900#1 600#5', REDIS_DATA_DIR: '/var/lib/redis' } },
  { environment: { REDIS_RDB_POLICY_DISABLED: 'yes' } },
  { environment: { VALKEY_TLS_ENABLED: 'yes' } },
  { environment: { REDIS_TLS_ENABLED: 'yes' }, command: ['--port', '7000'] },
  {
    environment: {
      ...{ REDIS_REPLICATION_MODE: 'slave', REDIS_MASTER_HOST: 'redis', REDIS_MASTER_PORT_NUMBER: '6380' },
      ...{ REDIS_MASTER_PASSWORD: 'a', REDIS_REPLICA_IP: 'replica', REDIS_REPLICA_PORT: '6381' },
    },
  },
  {
    environment: {
      ...{ VALKEY_REPLICATION_MODE: 'replica', VALKEY_PRIMARY_HOST: 'valkey' },
      VALKEY_PRIMARY_PASSWORD_FILE: 'password',
    },
  },
  { environment: { ALLOW_EMPTY_PASSWORD: 'yes' } },
  { environment: { SETUP_MODE: 'replication' } },
  { environment: { SETUP_MODE: 'replication' }, command: ['redis.conf'] },
  // These run a Sentinel.
  {
    environment: {
      ...{ REDIS_MASTER_SET: 'shop', REDIS_MASTER_HOST: 'primary', REDIS_MASTER_PORT_NUMBER: '6380' },
      ...{ REDIS_MASTER_USER: 'sentinel', REDIS_MASTER_PASSWORD: 'a', REDIS_SENTINEL_PASSWORD: 'b' },
      ...{ REDIS_SENTINEL_QUORUM: '3', REDIS_SENTINEL_DOWN_AFTER_MILLISECONDS: '5000' },
      ...{ REDIS_SENTINEL_PORT_NUMBER: '26380', REDIS_SENTINEL_ANNOUNCE_HOSTNAMES: 'yes' },
      ...{ REDIS_SENTINEL_ANNOUNCE_IP: 'sentinel', REDIS_SENTINEL_ANNOUNCE_PORT: '26381' },
    },
  },
  { environment: { VALKEY_SENTINEL_FAILOVER_TIMEOUT: '5000' } },
  { environment: {}, command: ['--sentinel'] },
  { environment: { REDIS_PASSWORD: 'a' }, command: ['sentinel.conf', '--sentinel'] },
];

/** The arguments that the image `kvraft-redis` passes to `kvraft` for the variables of other Redis images. */
export const imageVariables: FileInterface<Start> = {
  name: 'image-variables',
  users: 'containers that configure kvraft-redis with variables',
  requests: () => starts,
  open({ build }) {
    const cwd = mkdtempSync(join(tmpdir(), 'kvraft-released-'));
    cpSync(join(build, 'deploy', 'redis-image'), cwd, { recursive: true });
    // The real script changes the user and starts the server.
    writeFileSync(join(cwd, 'kvraft.sh'), `#!/bin/sh\nprintf '%s\\n' "$@"\n`);
    for (const [name, text] of Object.entries(FILES)) writeFileSync(join(cwd, name), text);
    return {
      answer({ environment, command = [] }) {
        const env = { PATH: process.env['PATH'], ...environment };
        const { status, stdout } = spawnSync(join(cwd, 'redis-server.sh'), command, {
          cwd,
          env,
          encoding: 'utf8',
        });
        return { code: status, arguments: stdout.split('\n').slice(0, -1) };
      },
      close: () => rmSync(cwd, { recursive: true }),
    };
  },
};
