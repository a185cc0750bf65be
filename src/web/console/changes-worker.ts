/** One stream is shared by all tabs, because browsers allow only six connections per server. */
import type { WorkerMessage, WatchRequest } from './changes/messages.ts';
import { ChangeStream } from './changes/stream.ts';

const stream = new ChangeStream(new URL('../v1/changes', location.href).href);

addEventListener('connect', (event) => {
  const [port] = (event as MessageEvent).ports;
  if (port === undefined) return;
  const watches = new Map<number, () => void>();
  const post = (message: WorkerMessage): void => port.postMessage(message);
  port.addEventListener('message', ({ data: { id, prefix } }: MessageEvent<WatchRequest>) => {
    watches.get(id)?.();
    watches.delete(id);
    if (prefix === null) return;
    const end = stream.watch({
      prefix,
      onSummary: (summary) => post({ id, summary }),
      onState: (state, position) => post({ id, state, position }),
    });
    watches.set(id, end);
  });
  port.start();
});
