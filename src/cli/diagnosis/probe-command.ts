import { lookup } from 'node:dns';
import { get, type IncomingMessage } from 'node:http';
import { connect, type LookupFunction } from 'node:net';
import { text } from 'node:stream/consumers';
import type { Command } from 'commander';
import { KvraftError, messageOf } from '../../common/errors.ts';
import { clientFiles } from '../../server/config/security.ts';
import { readConfig, serverDirectory } from '../../server/config/config.ts';
import { hasProgressedSince } from '../../server/host/progress-mark.ts';
import { openTls } from '../../common/tls/open-tls.ts';
import { basicExitCodes, withExitCodes } from '../program/help.ts';
import { imageLayout, joinedId } from '../../operations/config/layout.ts';
import { configOption, jsonOption, parseServerId } from '../program/options.ts';
import { ownId } from '../../operations/config/own-id.ts';
import { explainRefusal } from '../../operations/admin/refusals.ts';

/** The probe's timeout, which exceeds the time that a server needs for its readiness check. */
const PATIENCE_MS = 3_000;

interface ProbeOptions {
  readonly config: string;
  readonly live: boolean;
  readonly local: boolean;
  readonly json?: true;
}

/** A health check for process supervisors. It reads the port and the TLS settings from the server's configuration. */
export function registerProbe(program: Command): void {
  withExitCodes(program.command('probe'), {
    ...basicExitCodes,
    4: 'the server is not ready, or does not respond',
  })
    .summary("check a server's health")
    .description("check through a server's HttpPort whether it is ready to serve requests")
    .argument('[id]', 'ID of the server (default: the server that runs on this machine)', parseServerId)
    .addOption(configOption())
    .option(
      '--live',
      'check only that the process responds or is busy with a long request, even without a quorum',
      false,
    )
    .option('--local', 'connect on this machine, without looking up the host name of the server', false)
    .addOption(jsonOption())
    .action(probe);
}

async function probe(
  given: number | undefined,
  { config: file, live, local, json }: ProbeOptions,
): Promise<void> {
  const config = readConfig(file, { environment: process.env });
  const { servers, tls } = config;
  const id = given ?? joinedId(imageLayout(process.env)) ?? ownId('server', servers);
  const server = servers.find((each) => each.id === id);
  const port = server?.listeners.find(({ protocol }) => protocol === 'http')?.port;
  if (server === undefined || port === undefined)
    throw new KvraftError('INVALID_CONFIG', `${file}: there is no server ${id} with an HttpPort`);
  const secure = await openTls(tls && clientFiles(tls));
  const address = { host: server.hostname, port };
  // The host name is still needed to verify the certificate.
  const lookUpLocally: LookupFunction = (_host, how, done) => lookup(server.bind ?? '127.0.0.1', how, done);
  const target = { ...address, ...(local && { lookup: lookUpLocally }) };
  const options = {
    ...address,
    path: live ? '/livez' : '/readyz',
    createConnection: () => secure?.connect(target) ?? connect(target),
    signal: AbortSignal.timeout(PATIENCE_MS),
  };
  const fault = (reason: string): KvraftError =>
    new KvraftError('UNREACHABLE', `server ${id} at ${address.host}:${port}: ${reason}`);
  const health = live ? 'live' : 'ready';
  const result = json ? JSON.stringify({ server: id, health }) : health;
  const askedMs = Date.now();
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    get(options, resolve).once('error', (error) => reject(fault(messageOf(error))));
  }).catch(async (error: unknown) => {
    if (options.signal.aborted && hasProgressedSince(serverDirectory(config, id), health, askedMs))
      return null;
    const tlsAdvice = 'use the tls setting of the configuration';
    throw await explainRefusal(error, { addresses: [address], usesTls: secure !== null, tlsAdvice });
  });
  if (response === null) return console.log(result);
  const answer = await text(response);
  if (response.statusCode !== 200) throw fault(answer.trim());
  console.log(result);
}
