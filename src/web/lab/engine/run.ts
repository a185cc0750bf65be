import type { Timer } from '../../../base/clock.ts';
import { messageOf } from '../../../common/errors.ts';
import { createPrng } from '../../../base/prng.ts';
import type { Action } from '../../../verification/sim/manual/actions.ts';
import { Operator } from '../../../verification/sim/manual/operator.ts';
import { scenarios } from '../../../verification/sim/scenarios/index.ts';
import { playOn } from '../../../verification/sim/scenarios/scenario.ts';
import { SessionRoute } from '../../../verification/sim/scenarios/session-route.ts';
import type { Scheduler } from '../../../verification/sim/scheduler.ts';
import { Stage } from '../../../verification/sim/scenarios/stage.ts';
import type { SimServer } from '../../../verification/sim/sim-server.ts';
import { drawWorld } from '../../../verification/sim/world-options.ts';
import { runWorld, type Watched } from '../../../verification/sim/world.ts';
import type { Change } from '../changes.ts';
import type { Play, Script } from '../play.ts';
import { scenes } from '../scenes/index.ts';
import { LabStage } from './lab-stage.ts';
import { Recorder } from './recorder.ts';
import { RecordingTransport, watchClients } from './recording-transport.ts';

/** Matches the trace lines of a random simulation that are shown as notes. */
const NOTED = /^ *[\d.]+ (?:fault: )?((?<=fault: ).*|faults stop.*|progress was made.*)$/;

/** Thrown to stop the script when the user takes over. */
class TakenOver extends Error {}

/** Returns the number of servers in a script, or 0 if the script is unknown. */
export function serversOf(script: Script, seed: number): number {
  switch (script.kind) {
    case 'free':
      return script.servers;
    case 'world': {
      const { servers, newcomers, hasSecondMachines } = drawWorld(seed);
      return (servers + newcomers) * (hasSecondMachines ? 2 : 1);
    }
    case 'scene': {
      const scene = scenes.find(({ name }) => name === script.name);
      return scene === undefined ? 0 : (scene.options.servers ?? 5);
    }
    case 'scenario': {
      const scenario = scenarios.find(({ name }) => name === script.name);
      const { servers = 5, hasSecondMachines = false } = scenario?.options ?? {};
      return scenario === undefined ? 0 : servers * (hasSecondMachines ? 2 : 1);
    }
  }
}

/**
 * One run of a play. The script runs immediately, to its end or to the point where the user took over. The
 * recorded actions are then replayed. After that, time advances on request and new actions are accepted.
 */
export class Run {
  readonly #play: Play;
  readonly #write: (change: Change) => void;
  #scheduler: Scheduler | null = null;
  #hand: Operator | null = null;
  #takeOver: Timer | null = null;
  #isTakenOver = false;
  #hasFailed = false;
  /** The time up to which the simulation has run. */
  #edgeMs = 0;

  constructor(play: Play, write: (change: Change) => void) {
    this.#play = play;
    this.#write = write;
  }

  get edgeMs(): number {
    return this.#edgeMs;
  }

  begin(): void {
    const failure = this.#playScript();
    this.#takeOver?.cancel();
    const { takenOverMs, actions } = this.#play;
    this.#edgeMs = Math.max(this.#scheduler?.nowMs ?? 0, this.#isTakenOver ? (takenOverMs ?? 0) : 0);
    if (!this.#isTakenOver) this.#end(failure);
    this.advance(this.#edgeMs);
    for (const action of actions) {
      this.advance(action.atMs);
      this.do(action);
    }
  }

  /** Runs the simulation up to the given time. */
  advance(toMs: number): void {
    if (this.#hasFailed || this.#scheduler === null) return;
    this.#edgeMs = Math.max(this.#edgeMs, toMs);
    this.#guard((scheduler) => void scheduler.runUntil(() => false, this.#edgeMs));
  }

  /** Applies an action at the current time. */
  do(action: Action): void {
    if (!this.#hasFailed) this.#guard(() => this.#hand?.do(action));
  }

  #guard(act: (scheduler: Scheduler) => void): void {
    if (this.#scheduler === null) return;
    try {
      act(this.#scheduler);
    } catch (error) {
      // An invariant was violated, so the rest of the run would be meaningless.
      this.#end(messageOf(error));
    }
  }

  #end(failure: string | null): void {
    this.#hasFailed = failure !== null;
    this.#write({ type: 'end', atMs: this.#scheduler?.nowMs ?? 0, failure });
  }

  /** Returns the failure message, or null if the script succeeded. */
  #playScript(): string | null {
    const { script, seed } = this.#play;
    if (script.kind === 'world') return this.#playRandom(seed);
    if (script.kind === 'scenario') {
      const { options, play, about } = named(scenarios, script.name);
      const stage = new Stage(seed, options, this.#onLine);
      this.#noteWhatIsSaid(stage, about);
      this.#watchStage(stage, watchClients(stage, this.#write));
      return playOn(stage, play).failure;
    }
    const scene = script.kind === 'scene' ? named(scenes, script.name) : null;
    const options = scene?.options ?? { servers: script.kind === 'free' ? script.servers : 5 };
    const stage = new LabStage(seed, options, this.#write);
    this.#watchStage(stage, stage.recorder);
    try {
      stage.open();
      scene?.play(stage);
      return null;
    } catch (error) {
      return messageOf(error);
    }
  }

  #noteWhatIsSaid(stage: Stage, about: string): void {
    const say = stage.say.bind(stage);
    const note = (text: string): void => this.#write({ type: 'note', atMs: stage.scheduler.nowMs, text });
    note(about);
    stage.say = (text) => {
      say(text);
      note(text);
    };
  }

  #watchStage(stage: Stage, recorder: Recorder): void {
    const { scheduler, cluster, clients } = stage;
    this.#watch(
      scheduler,
      new Operator({ cluster, route: clients.route, look: (server) => recorder.look(server) }),
    );
  }

  #playRandom(seed: number): string | null {
    const onBegin = ({ cluster, scheduler, workload, world }: Watched): void => {
      const recorder = new Recorder(cluster, scheduler, this.#write);
      workload.onRequest = (client, server, what) => {
        const ended = recorder.recordRequest(client, server, what);
        return (outcome) => ended(outcome === 'ok' ? 'ok' : outcome === 'failed' ? 'failed' : 'unknown', '');
      };
      const prng = createPrng(seed);
      const { servers } = cluster;
      const route = new SessionRoute<SimServer>({ world, scheduler, prng, servers }, prng);
      const look = (server: SimServer): void => recorder.look(server);
      this.#watch(
        scheduler,
        new Operator({ cluster, route: new RecordingTransport(route, recorder, prng), look }),
      );
    };
    const onLine = (line: string): void => {
      this.#onLine(line);
      const text = NOTED.exec(line)?.[1];
      if (text !== undefined) this.#write({ type: 'note', atMs: this.#scheduler?.nowMs ?? 0, text });
    };
    // The lab is built without Lua.
    return runWorld(seed, { onBegin, onLine, world: { redisScripts: false } }).failure;
  }

  readonly #onLine = (text: string): void =>
    this.#write({ type: 'line', atMs: this.#scheduler?.nowMs ?? 0, text });

  /** Must be called before the first event. */
  #watch(scheduler: Scheduler, hand: Operator): void {
    this.#scheduler = scheduler;
    this.#hand = hand;
    const { takenOverMs } = this.#play;
    if (takenOverMs === null) return;
    this.#takeOver = scheduler.schedule(takenOverMs, () => {
      this.#isTakenOver = true;
      throw new TakenOver('the user has taken over');
    });
  }
}

function named<T extends { readonly name: string }>(list: readonly T[], name: string): T {
  const found = list.find((each) => each.name === name);
  if (found === undefined) throw new Error(`unknown scene or scenario: ${name}`);
  return found;
}
