/** Starts Redis, Valkey or kvraft in a temporary directory. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import { nodeClock } from '#dist/base/node-clock.js';
import { DATA_PARENT } from '../differential/servers.ts';
import { HOST, sleep, type FindPorts } from '../server/fuzzed-server.ts';

const START_MS_MAX = 60_000;

export interface ServerProcess {
  readonly pid: number;
  readonly port: number;
  /** Waits until the server listens. */
  connect(): Promise<Socket>;
  close(): Promise<void>;
}

export async function startRedis(
  program: string,
  findPorts: FindPorts,
  options: readonly string[] = [],
): Promise<ServerProcess> {
  const [port = 0] = await findPorts(1);
  // Redis 6 lacks this setting.
  const locale = program.includes('redis-server-6') ? '' : 'locale-collate C\n';
  const config = `bind ${HOST}\nport ${port}\nsave ""\nloglevel warning\n${locale}`;
  return start([program, 'config', ...options], config, port);
}

/** `build` is the directory of a built kvraft. */
export async function startKvraft(build: string, findPorts: FindPorts): Promise<ServerProcess> {
  const [logPort, clientPort, redisPort = 0] = await findPorts(3);
  const servers = [{ id: 0, hostname: HOST, logPort, clientPort, redisPort }];
  const command = [process.execPath, join(build, 'bin', 'kvraft.js'), 'server', '0', '--config', 'config'];
  return start(command, JSON.stringify({ path: 'data', servers }), redisPort);
}

function start([program = '', ...args]: readonly string[], config: string, port: number): ServerProcess {
  const cwd = mkdtempSync(join(DATA_PARENT, 'kvraft-differential-'));
  writeFileSync(join(cwd, 'config'), config);
  const server = spawn(program, args, { cwd, stdio: ['ignore', 'pipe', 'pipe'] });
  let log = '';
  const record = (output: unknown): void => void (log = (log + String(output)).slice(-4_000));
  for (const output of [server.on('error', record).stdout, server.stderr]) output.on('data', record);
  const closed = new Promise((resolve) => server.once('close', resolve));
  const kill = (): void => {
    server.kill('SIGKILL');
    rmSync(cwd, { recursive: true, force: true, maxRetries: 5 });
  };
  process.once('exit', kill);
  return {
    pid: server.pid ?? 0,
    port,
    async connect() {
      const deadlineMs = nodeClock.monotonicMs() + START_MS_MAX;
      while (server.exitCode === null && nodeClock.monotonicMs() < deadlineMs) {
        const socket = connect({ host: HOST, port, noDelay: true });
        if (await once(socket, 'connect').then(Boolean, () => false)) return socket;
        await sleep(50);
      }
      throw new Error(`${program} did not start: ${log}`);
    },
    async close() {
      process.off('exit', kill);
      kill();
      await closed;
    },
  };
}
