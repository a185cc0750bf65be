import type { Action, TimedAction } from '../../../verification/sim/manual/actions.ts';
import type { Change } from '../changes.ts';
import type { Play } from '../play.ts';
import type { Library, WorkerMessage, WorkerCommand } from '../protocol.ts';

export interface EngineEvents {
  onLibrary(library: Library): void;
  /** `play` is null if the text does not specify a valid play. */
  onOpened(play: Play | null, servers: number): void;
  onChanges(changes: readonly Change[], edgeMs: number): void;
  onAction(action: TimedAction): void;
  /** Called when the worker itself crashes. */
  onFailure(message: string): void;
}

/** Starts the simulation worker. Its source is embedded in the page, with gzip and in Base64, so that the lab is a single file. */
async function startWorker(): Promise<Worker> {
  const bytes = Uint8Array.from(atob(document.getElementById('engine')?.textContent ?? ''), (char) =>
    char.charCodeAt(0),
  );
  const text = await new Response(
    new Blob([bytes]).stream().pipeThrough(new DecompressionStream('gzip')),
  ).text();
  return new Worker(URL.createObjectURL(new Blob([text], { type: 'text/javascript' })));
}

/** The page's interface to the simulation worker. Messages from abandoned runs are ignored. */
export class Engine {
  #worker: Promise<Worker>;
  readonly #events: EngineEvents;
  #run = 0;
  /** True while a run's script is still being computed. */
  #isOpening = false;
  /** The number of commands that the worker has not completed. */
  #pending = 0;

  constructor(events: EngineEvents) {
    this.#events = events;
    this.#worker = this.#start();
  }

  get isBusy(): boolean {
    return this.#pending > 0;
  }

  open(text: string): void {
    // The worker handles no messages until it finishes a long run, so restart it.
    if (this.#isOpening) {
      void this.#worker.then((worker) => worker.terminate());
      this.#worker = this.#start();
    }
    this.#run++;
    this.#pending = 0;
    this.#isOpening = true;
    this.#command({ type: 'open', run: this.#run, text });
  }

  advance(toMs: number): void {
    this.#command({ type: 'advance', run: this.#run, toMs });
  }

  do(action: Action): void {
    this.#command({ type: 'do', run: this.#run, action });
  }

  #carriedOut(): void {
    this.#pending--;
    this.#isOpening = false;
  }

  async #start(): Promise<Worker> {
    const worker = await startWorker();
    worker.addEventListener('message', ({ data }: MessageEvent<WorkerMessage>) => this.#receive(data));
    worker.addEventListener('error', ({ message }) => this.#events.onFailure(message));
    return worker;
  }

  #command(command: WorkerCommand): void {
    this.#pending++;
    void this.#worker.then((worker) => worker.postMessage(command));
  }

  #receive(message: WorkerMessage): void {
    if (message.type === 'library') return this.#events.onLibrary(message.library);
    if (message.run !== this.#run) return;
    if (message.type === 'opened') {
      if (message.play === null) this.#carriedOut();
      return this.#events.onOpened(message.play, message.servers);
    }
    if (message.isDone) this.#carriedOut();
    this.#events.onChanges(message.changes, message.edgeMs);
    if (message.action !== undefined) this.#events.onAction(message.action);
  }
}
