import type { Change } from '../changes.ts';
import { parsePlay } from '../play.ts';
import type { News, Order } from '../protocol.ts';
import { Run, scenarios, scenes, serversOf } from './index.ts';

/** The subset of the Web Worker API used here. The engine is compiled without browser types. */
declare const self: {
  addEventListener(type: 'message', listener: (event: { readonly data: Order }) => void): void;
  postMessage(news: News): void;
};

/** Send changes in batches, so that a long run can be displayed while it is still being computed. */
const CHANGES_AT_ONCE = 1_000;

let current: { readonly number: number; readonly run: Run } | null = null;
let changes: Change[] = [];

function tell(
  run: number,
  edgeMs: number,
  more: { isDone: boolean } & Pick<News & { type: 'changes' }, 'deed'>,
): void {
  self.postMessage({ type: 'changes', run, changes, edgeMs, ...more });
  changes = [];
}

function open(number: number, text: string): void {
  const play = parsePlay(text, serversOf);
  const servers = play === null ? 0 : serversOf(play.script, play.seed);
  self.postMessage({ type: 'opened', run: number, play, servers });
  if (play === null) return;
  changes = [];
  const run = new Run(play, (change) => {
    changes.push(change);
    if (changes.length >= CHANGES_AT_ONCE && 'atMs' in change) tell(number, change.atMs, { isDone: false });
  });
  current = { number, run };
  run.begin();
  tell(number, run.edgeMs, { isDone: true });
}

self.addEventListener('message', ({ data: order }) => {
  if (order.type === 'open') return open(order.run, order.text);
  if (current?.number !== order.run) return;
  const { number, run } = current;
  if (order.type === 'advance') {
    run.advance(order.toMs);
    return tell(number, run.edgeMs, { isDone: true });
  }
  run.do(order.deed);
  tell(number, run.edgeMs, { isDone: true, deed: { ...order.deed, atMs: run.edgeMs } });
});

self.postMessage({
  type: 'library',
  library: {
    scenes: scenes.map(({ name, title, about }) => ({ name, title, about })),
    scenarios: scenarios.map(({ name, about }) => ({ name, title: name, about })),
  },
});
