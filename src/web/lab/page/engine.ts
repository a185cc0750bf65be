import type { Action, TimedAction } from '../../../verification/sim/manual/actions.ts';
import type { Change } from '../changes.ts';
import type { Play } from '../play.ts';
import type { Library, News, Order } from '../protocol.ts';

export interface EngineEvents {
  onLibrary(library: Library): void;
  /** Null: the text names nothing that can be played. */
  onOpened(play: Play | null, servers: number): void;
  onChanges(changes: readonly Change[], edgeMs: number): void;
  onAction(deed: TimedAction): void;
  /** The engine itself broke. */
  onFailure(message: string): void;
}

/** The worker in which the servers run; it stands in the page as text, so that the page is one file. */
function startWorker(): Worker {
  const text = document.getElementById('engine')?.textContent ?? '';
  return new Worker(URL.createObjectURL(new Blob([text], { type: 'text/javascript' })));
}

/** The simulated servers, as the page talks with them. News of a run that was left are dropped. */
export class Engine {
  #worker: Worker;
  readonly #events: EngineEvents;
  #run = 0;
  /** A run has begun, and has not come to where people decide what happens. */
  #isOpening = false;
  /** Orders that are not carried out yet. */
  #pending = 0;

  constructor(events: EngineEvents) {
    this.#events = events;
    this.#worker = this.#start();
  }

  get isBusy(): boolean {
    return this.#pending > 0;
  }

  open(text: string): void {
    // It hears nothing before it has come to the end of a long run.
    if (this.#isOpening) {
      this.#worker.terminate();
      this.#worker = this.#start();
    }
    this.#run++;
    this.#pending = 0;
    this.#isOpening = true;
    this.#order({ type: 'open', run: this.#run, text });
  }

  advance(toMs: number): void {
    this.#order({ type: 'advance', run: this.#run, toMs });
  }

  do(deed: Action): void {
    this.#order({ type: 'do', run: this.#run, deed });
  }

  #carriedOut(): void {
    this.#pending--;
    this.#isOpening = false;
  }

  #start(): Worker {
    const worker = startWorker();
    worker.addEventListener('message', ({ data }: MessageEvent<News>) => this.#hear(data));
    worker.addEventListener('error', ({ message }) => this.#events.onFailure(message));
    return worker;
  }

  #order(order: Order): void {
    this.#pending++;
    this.#worker.postMessage(order);
  }

  #hear(news: News): void {
    if (news.type === 'library') return this.#events.onLibrary(news.library);
    if (news.run !== this.#run) return;
    if (news.type === 'opened') {
      if (news.play === null) this.#carriedOut();
      return this.#events.onOpened(news.play, news.servers);
    }
    if (news.isDone) this.#carriedOut();
    this.#events.onChanges(news.changes, news.edgeMs);
    if (news.deed !== undefined) this.#events.onAction(news.deed);
  }
}
