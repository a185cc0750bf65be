import assert from 'node:assert/strict';
import { connect } from 'node:net';
import { test } from 'node:test';
import { textDialectNames } from '#dist/server/protocols/text/wire/text-dialects.js';
import { freePorts } from '../../support/ports.ts';
import { blocksOf, exchangesOf, play, readDocument } from '../../support/printed-session.ts';
import { ProcessCluster } from '../../support/processes.ts';

const [document = ''] = readDocument('text-protocol.md').split('\n## memcached\n');

interface PrintedServer {
  readonly Id: number;
  readonly ClientPort: number;
  readonly listen: readonly string[];
}

test('the documented sessions get the documented replies in every dialect', async () => {
  const [text = ''] = blocksOf(document, 'json');
  const printed = (JSON.parse(text) as { servers: PrintedServer[] }).servers;
  const listens = printed.flatMap(({ listen }) => listen);
  const free = await freePorts(listens.length);
  /** Maps the documented ports to those of the test. */
  const ports = new Map(listens.map((listen, at) => [Number(listen.split(':')[1]), free[at] ?? 0]));
  await using cluster = await ProcessCluster.create(printed.length, {}, (id) => ({
    Hostname: 'localhost',
    listen: printed[id]?.listen.map((listen) =>
      listen.replace(/\d+$/, (port) => String(ports.get(Number(port)))),
    ),
  }));
  for (const { Id, ClientPort } of printed) ports.set(ClientPort, cluster.address(Id).ClientPort);
  const { id: leader } = await cluster.launch();
  // Server 0 is the leader in the documentation, so swap it with the actual leader.
  const here = (id: number): number => (id === 0 ? leader : id === leader ? 0 : id);
  const portHere = (port: number): number => ports.get(port - (port % 100) + here(port % 100)) ?? 0;
  const translate = (text: string): string =>
    text
      .replace(/^REDIRECT (\d+)$/, (_, id: string) => `REDIRECT ${here(Number(id))}`)
      .replace(
        /^(ERR_REDIRECT localhost) (\d+)$/,
        (_, head: string, port: string) => `${head} ${portHere(Number(port))}`,
      );

  const all = exchangesOf(document);
  for (const exchange of all) {
    await play(exchange, connect(portHere(exchange.port), 'localhost'), translate);
  }
  const played = new Set(all.map(({ port }) => Math.floor(port / 100)));
  assert.equal(played.size, textDialectNames.length, 'a session was run for each dialect');
  assert.equal(await cluster.leader(), leader);
});

test('the documented table lists exactly the supported dialects', () => {
  const head = /^\| +\|( `[a-z-]+` +\|){2,}$/m.exec(document)?.[0] ?? '';
  assert.deepEqual(
    [...head.matchAll(/`([a-z-]+)`/g)].map(([, name]) => name),
    textDialectNames,
  );
});
