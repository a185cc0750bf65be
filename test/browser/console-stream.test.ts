import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { test } from 'node:test';
import { loadPageModule } from '../support/page-modules.ts';
import { until } from '../support/processes.ts';

interface Watcher {
  readonly prefix: string;
  onSummary(summary: { readonly newest: readonly { readonly value: string }[] }): void;
  onState(state: string, position: number): void;
}

const { ChangeStream } = await loadPageModule<{
  readonly ChangeStream: new (address: string) => { watch(watcher: Watcher): () => void };
}>('web/console/changes/stream.ts');

test('the change stream resumes at its position when a watcher joins', async (t) => {
  const server = createServer().listen(0, '127.0.0.1');
  t.after(() => server.close().closeAllConnections());
  await once(server, 'listening');
  const stream = new ChangeStream(`http://127.0.0.1:${(server.address() as AddressInfo).port}/`);
  const events: string[] = [];
  const watch = async (prefix: string): Promise<[IncomingMessage, ServerResponse]> => {
    t.after(
      stream.watch({
        prefix,
        onSummary: ({ newest }) => events.push(`${prefix} ${newest[0]?.value}`),
        onState: (state, position) => events.push(`${prefix} ${state} ${position}`),
      }),
    );
    return (await once(server, 'request')) as [IncomingMessage, ServerResponse];
  };
  const reported = (count: number) => until('the events arrive', async () => events.length >= count);

  // The server's first event has an ID but no data.
  (await watch('a'))[1].write('id: 7-123\n\n');
  await reported(2);
  const [request, response] = await watch('b');
  assert.equal(request.headers['last-event-id'], '7');
  const summary = { prefix: 'b', changes: 1, newest: [{ version: 8, value: 'é: \u2028' }] };
  for (const byte of Buffer.from(`:\n\nid: 8\nevent: summary\ndata: ${JSON.stringify(summary)}\n\n`))
    response.write(Buffer.of(byte));
  await reported(4);
  assert.deepEqual(events, ['a waiting 0', 'a live 7', 'b live 7', 'b é: \u2028']);
});
