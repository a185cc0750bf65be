/** One stream is shared by all tabs, because browsers allow only six connections per server. */
import type { News, Wish } from './changes/messages.ts';
import { ChangeStream } from './changes/stream.ts';

const stream = new ChangeStream(new URL('../v1/changes', location.href).href);

addEventListener('connect', (event) => {
  const [port] = (event as MessageEvent).ports;
  if (port === undefined) return;
  const watches = new Map<number, () => void>();
  const say = (news: News): void => port.postMessage(news);
  port.addEventListener('message', ({ data: { id, prefix } }: MessageEvent<Wish>) => {
    watches.get(id)?.();
    watches.delete(id);
    if (prefix === null) return;
    const end = stream.watch({
      prefix,
      tell: (summary) => say({ id, summary }),
      turn: (state) => say({ id, state }),
    });
    watches.set(id, end);
  });
  port.start();
});
