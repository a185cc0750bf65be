import type { Change } from '../changes.ts';
import { parsePlay } from '../play.ts';
import type { WorkerMessage, WorkerCommand } from '../protocol.ts';
import { Run, scenarios, scenes, serversOf } from './index.ts';

/** The subset of the Web Worker API used here. The engine is compiled without browser types. */
declare const self: {
  addEventListener(type: 'message', listener: (event: { readonly data: WorkerCommand }) => void): void;
  postMessage(message: WorkerMessage): void;
};

/** Send changes in batches, so that a long run can be displayed while it is still being computed. */
const CHANGES_AT_ONCE = 1_000;

let current: { readonly number: number; readonly run: Run } | null = null;
let changes: Change[] = [];

function postChanges(
  run: number,
  edgeMs: number,
  more: { isDone: boolean } & Pick<WorkerMessage & { type: 'changes' }, 'action'>,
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
    if (changes.length >= CHANGES_AT_ONCE && 'atMs' in change)
      postChanges(number, change.atMs, { isDone: false });
  });
  current = { number, run };
  run.begin();
  postChanges(number, run.edgeMs, { isDone: true });
}

self.addEventListener('message', ({ data: command }) => {
  if (command.type === 'open') return open(command.run, command.text);
  if (current?.number !== command.run) return;
  const { number, run } = current;
  if (command.type === 'advance') {
    run.advance(command.toMs);
    return postChanges(number, run.edgeMs, { isDone: true });
  }
  run.do(command.action);
  postChanges(number, run.edgeMs, { isDone: true, action: { ...command.action, atMs: run.edgeMs } });
});

self.postMessage({
  type: 'library',
  library: {
    scenes: scenes.map(({ name, title, about }) => ({ name, title, about })),
    scenarios: scenarios.map(({ name, about }) => ({ name, title: name, about })),
  },
});
