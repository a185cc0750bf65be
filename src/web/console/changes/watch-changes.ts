import { effect, untracked } from '@preact/signals';
import { isVisible } from '../shell/visible.ts';
import type { WorkerMessage, WatchRequest } from './messages.ts';
import { ChangeStream, type Watcher } from './stream.ts';

const watchers = new Map<number, Watcher>();
let last = 0;

/** Starts a watch and returns a function that cancels it. */
type Watch = (watcher: Watcher) => () => void;

/**
 * In browsers with Trusted Types, the content security policy allows script URLs only through this API, and
 * forbids turning strings into markup.
 */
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
  const post = (request: WatchRequest): void => worker.port.postMessage(request);
  worker.port.addEventListener('message', ({ data }: MessageEvent<WorkerMessage>) => {
    const watcher = watchers.get(data.id);
    if ('summary' in data) watcher?.onSummary(data.summary);
    else watcher?.onState(data.state, data.position);
  });
  worker.port.start();
  return (watcher) => {
    const id = ++last;
    watchers.set(id, watcher);
    post({ id, prefix: watcher.prefix });
    return () => {
      watchers.delete(id);
      post({ id, prefix: null });
    };
  };
}

/** The fallback for browsers without shared workers, mostly on phones: each tab opens its own stream. */
function watchAlone(): Watch {
  const stream = new ChangeStream(new URL('v1/changes', document.baseURI).href);
  return (watcher) => stream.watch(watcher);
}

let watch: Watch | null = null;

/** Watches the keys with a prefix while the page is visible. Returns a function that cancels the watch. */
export const watchChanges = (watcher: Watcher): (() => void) =>
  effect(() => {
    if (!isVisible.value) return;
    watch ??= 'SharedWorker' in globalThis ? watchByWorker() : watchAlone();
    const begin = watch;
    return untracked(() => begin(watcher));
  });
