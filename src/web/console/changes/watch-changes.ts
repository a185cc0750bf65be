import { effect, untracked } from '@preact/signals';
import { isVisible } from '../shell/visible.ts';
import type { News, Wish } from './messages.ts';
import { ChangeStream, type Watcher } from './stream.ts';

const watchers = new Map<number, Watcher>();
let last = 0;

/** Begins a watch, and gives back what ends it. */
type Watch = (watcher: Watcher) => () => void;

/** Where browsers know them, the policy of the page lets text be a program only by this way, and markup by none. */
declare const trustedTypes:
  | {
      createPolicy(
        name: string,
        rules: { readonly createScriptURL: (address: string) => string },
      ): { createScriptURL(address: string): string };
    }
  | undefined;

function workerAddress(): string {
  const { href } = new URL('console/changes-worker.js', document.baseURI);
  if (typeof trustedTypes === 'undefined') return href;
  return trustedTypes.createPolicy('kvraft', { createScriptURL: (address) => address }).createScriptURL(href);
}

function watchByWorker(): Watch {
  const worker = new SharedWorker(workerAddress(), { type: 'module' });
  const say = (wish: Wish): void => worker.port.postMessage(wish);
  worker.port.addEventListener('message', ({ data }: MessageEvent<News>) => {
    const watcher = watchers.get(data.id);
    if ('summary' in data) watcher?.tell(data.summary);
    else watcher?.turn(data.state);
  });
  worker.port.start();
  return (watcher) => {
    const id = ++last;
    watchers.set(id, watcher);
    say({ id, prefix: watcher.prefix });
    return () => {
      watchers.delete(id);
      say({ id, prefix: null });
    };
  };
}

/** Some browsers, on phones above all, have no workers that several tabs share: there each tab has its own stream. */
function watchAlone(): Watch {
  const stream = new ChangeStream(new URL('v1/changes', document.baseURI).href);
  return (watcher) => stream.watch(watcher);
}

let watch: Watch | null = null;

/** Tells of changes of all keys that begin so, as long as somebody looks. Gives back what ends it. */
export const watchChanges = (watcher: Watcher): (() => void) =>
  effect(() => {
    if (!isVisible.value) return;
    watch ??= 'SharedWorker' in globalThis ? watchByWorker() : watchAlone();
    const begin = watch;
    return untracked(() => begin(watcher));
  });
