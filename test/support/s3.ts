/** A real S3 server on the loopback interface, behind a proxy that injects faults. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, request as forward, type IncomingMessage, type Server } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { CreateBucketCommand, PutObjectCommand, S3Client } from '@aws-sdk/client-s3';
import { freePorts } from './ports.ts';
import { until } from './processes.ts';
import { programFile } from './programs.ts';

export const BUCKET = 'backups';
const HOST = '127.0.0.1';
const credentials = { accessKey: 'test', secretKey: 'test-secret' };

const ERRORS = {
  throttle: [503, 'SlowDown'],
  deny: [403, 'AccessDenied'],
  // CompleteMultipartUpload can fail after S3 has sent the status line.
  'late error': [200, 'InternalError'],
  'unknown upload': [404, 'NoSuchUpload'],
} as const;

type Fault = keyof typeof ERRORS | 'reset' | 'stall' | 'lose response' | 'cut body' | 'stall body';

export interface S3Server extends AsyncDisposable {
  /** A client that bypasses the proxy. */
  readonly direct: S3Client;
  /** Each fault hits the next request whose method and URL match, and is then removed. */
  readonly faults: [RegExp, Fault][];
}

/**
 * Replaces the AWS and proxy settings of this process and its children, so that the SDK contacts only `endpoint`, and
 * reads only the files `config` and `credentials` in `directory`.
 */
export function useEndpoint(endpoint: string, directory: string): void {
  for (const name of Object.keys(process.env))
    if (/^AWS_|^(?:https?|no)_proxy$/i.test(name)) delete process.env[name];
  Object.assign(process.env, {
    AWS_ENDPOINT_URL: endpoint,
    AWS_EC2_METADATA_DISABLED: 'true',
    AWS_CONFIG_FILE: join(directory, 'config'),
    AWS_SHARED_CREDENTIALS_FILE: join(directory, 'credentials'),
    AWS_ACCESS_KEY_ID: credentials.accessKey,
    AWS_SECRET_ACCESS_KEY: credentials.secretKey,
  });
}

/** Also points the AWS settings of this process and its children at the proxy. */
export async function startS3(): Promise<S3Server> {
  const directory = mkdtempSync(join(tmpdir(), 'kvraft-test-'));
  const listeners = ['s3', 'master', 'volume', 'filer'].flatMap((name) => [
    `${name}.port`,
    `${name}.port.grpc`,
  ]);
  const [proxyPort, ...ports] = await freePorts(listeners.length + 1);
  useEndpoint(`http://${HOST}:${proxyPort}`, directory);
  const identities = [{ name: 'test', credentials: [credentials], actions: ['Admin'] }];
  writeFileSync(join(directory, 's3.json'), JSON.stringify({ identities }));
  const args = [
    ...['-logtostderr', 'server', `-dir=${directory}`, `-ip=${HOST}`, `-ip.bind=${HOST}`],
    ...['-master.telemetry=false', '-master.peers=none', '-volume.max=32', '-volume.minFreeSpace=0'],
    ...['-s3', '-s3.config=s3.json', '-s3.port.iceberg=0'],
    ...['s3', 'filer'].map((name) => `-${name}.localSocket=${join(directory, `${name}.sock`)}`),
    ...listeners.map((name, at) => `-${name}=${ports[at]}`),
  ];
  const weed = spawn(programFile('weed'), args, { cwd: directory, stdio: ['ignore', 'ignore', 'pipe'] });
  const exited = once(weed, 'close');
  let log = '';
  weed.stderr.on('data', (chunk: Buffer) => (log = (log + chunk.toString()).slice(-4_000)));
  const faults: S3Server['faults'] = [];
  const proxy = proxyTo(ports[0]!, faults).listen(proxyPort, HOST);
  const direct = new S3Client({
    endpoint: `http://${HOST}:${ports[0]}`,
    region: 'us-east-1',
    forcePathStyle: true,
  });
  const stop = async (): Promise<void> => {
    direct.destroy();
    proxy.close().closeAllConnections();
    weed.kill('SIGKILL');
    await exited;
    rmSync(directory, { recursive: true });
  };
  const isReady = async (): Promise<boolean> => {
    await direct.send(new CreateBucketCommand({ Bucket: BUCKET })).catch(() => null);
    const put = () => direct.send(new PutObjectCommand({ Bucket: BUCKET, Key: 'ready', Body: 'x' }));
    // After a start, SeaweedFS answers one write at once and holds the next for about 15 seconds.
    return put()
      .then(put)
      .then(Boolean, () => false);
  };
  await until('the S3 server accepts writes', isReady, 60_000).catch(async (cause: unknown) => {
    await stop();
    throw new Error(`SeaweedFS did not start:\n${log}`, { cause });
  });
  return { direct, faults, [Symbol.asyncDispose]: stop };
}

const proxyTo = (port: number, faults: S3Server['faults']): Server =>
  createServer((request, response) => {
    const { method, url: path, headers } = request;
    const at = faults.findIndex(([pattern]) => pattern.test(`${method} ${path}`));
    const fault = at < 0 ? null : faults.splice(at, 1)[0]![1];
    if (fault === 'reset') return void response.destroy();
    if (fault === 'stall') return void request.resume();
    if (fault !== null && fault in ERRORS) {
      const [status, code] = ERRORS[fault as keyof typeof ERRORS];
      const body = `<Error><Code>${code}</Code><Message>injected</Message></Error>`;
      return void request.resume().on('end', () => response.writeHead(status).end(body));
    }
    const relay = (reply: IncomingMessage): void => {
      if (fault === 'lose response') return void reply.resume().on('end', () => response.destroy());
      response.writeHead(reply.statusCode!, reply.headers);
      if (fault === null) reply.pipe(response);
      else
        reply.once('data', (chunk: Buffer) =>
          response.write(chunk, () => fault === 'cut body' && response.destroy()),
        );
    };
    const upstream = forward({ host: HOST, port, method, path, headers, agent: false }, relay);
    request.pipe(upstream).on('error', () => response.destroy());
    response.on('close', () => upstream.destroy());
  });
