import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { InvalidArgumentError, type Command } from 'commander';
import { invalid, messageOf } from '../../common/errors.ts';
import { basicExitCodes, withExitCodes } from '../program/help.ts';
import { labPage } from './lab-page.ts';

const HOST = '127.0.0.1';
const PORT_MAX = 65_535;

export function registerLab(program: Command): void {
  withExitCodes(program.command('lab'), basicExitCodes)
    .summary('simulate in a browser')
    .description(
      'serve an interactive simulation in which you can watch a cluster and inject faults in the browser',
    )
    .option('--port <port>', 'port to listen on; 0 picks a free port', parsePort, 0)
    .action(async ({ port }: { readonly port: number }) => {
      const page = await readFile(labPage);
      const server = createServer(({ method = '', url = '' }, response) => {
        const isPage = url.split('?')[0] === '/';
        const isRead = method === 'GET' || method === 'HEAD';
        response.writeHead(!isRead ? 405 : isPage ? 200 : 404, HEADERS).end(isRead && isPage ? page : '');
      });
      server.listen(port, HOST);
      try {
        await once(server, 'listening');
      } catch (error) {
        throw invalid(`cannot serve the lab: ${messageOf(error)}`);
      }
      const address = server.address() as AddressInfo;
      console.log(`The lab is at http://${HOST}:${address.port}\nCtrl-C stops it.`);
    });
}

/** The page carries its own content security policy, which forbids external resources. */
const HEADERS = {
  'content-type': 'text/html; charset=utf-8',
  'cache-control': 'no-cache',
  'x-content-type-options': 'nosniff',
  'content-security-policy': "frame-ancestors 'none'",
};

function parsePort(text: string): number {
  const port = Number(text);
  if (!/^\d+$/.test(text) || port > PORT_MAX)
    throw new InvalidArgumentError('must be a port number up to 65535');
  return port;
}
