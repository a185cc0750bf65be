import { batch, computed, signal } from '@preact/signals';
import type { Action } from '../../../verification/sim/manual/actions.ts';
import { formatPlay, type Play, type Script } from '../play.ts';
import type { Library } from '../protocol.ts';
import { Engine } from './engine.ts';
import { Recording, type Sentence } from './recording.ts';

/** The real time that a message takes to cross the stage while something is happening. */
const FLIGHT_SECONDS = 0.6;
/** Playback is this many times faster while there are only heartbeats. */
const CALM_FACTOR = 7;
/** How quickly the playback speed adapts, in real milliseconds. */
const CHANGE_MS = 220;
/** The real time between steps when the user prefers reduced motion. */
const STEP_MS = 1_100;

/** Controls the playback speed, slowing down when there is something to see. */
class Pace {
  /** Simulated milliseconds per real second. */
  msPerSecond = 0;
  #sinceStepMs = 0;

  /** Resets the speed, so that playback starts slowly. */
  rest(): void {
    this.msPerSecond = 0;
  }

  /** Returns the simulated time that passes in `realMs` real milliseconds. */
  advance(realMs: number, recording: Recording, ms: number, kind: Script['kind']): number {
    const slow = recording.flightMs / FLIGHT_SECONDS;
    // Random simulations and scenarios are always busy, so they always play at the faster speed.
    const isCalm = kind === 'world' || kind === 'scenario' || !recording.isBusy(ms);
    const wanted = isCalm ? slow * CALM_FACTOR : slow;
    this.msPerSecond += (wanted - this.msPerSecond) * Math.min(1, realMs / CHANGE_MS);
    return (this.msPerSecond * realMs) / 1_000;
  }

  /** In reduced-motion mode, returns the simulated time to display after `realMs` real milliseconds. */
  stepAfter(realMs: number, recording: Recording, ms: number): number {
    this.msPerSecond = recording.flightMs;
    this.#sinceStepMs += realMs;
    if (this.#sinceStepMs < STEP_MS) return ms;
    this.#sinceStepMs = 0;
    return recording.step(ms, 1) ?? ms + recording.flightMs;
  }
}

/** The playback state. Everything on the page is derived from these signals. */
export const library = signal<Library | null>(null);
/** The current play, or null while the page shows the list of scenes. */
export const play = signal<Play | null>(null);
export const serverCount = signal(0);
export const recording = signal(new Recording());
/** The displayed time in simulated milliseconds, updated every frame. */
export const nowMs = signal(0);
/** The displayed time for text and tables. Updated less often, and when new events arrive for that moment. */
export const shown = signal({ ms: 0 });
export const isPlaying = signal(true);
export const speed = signal(1);
/** The most recent caption. */
export const sentence = signal<Sentence | null>(null);
/** True while playback is paused for the user to read a caption. */
export const isReading = signal(false);
/** True while a new run is being computed. */
export const isPreparing = signal(false);
export const fault = signal<string | null>(null);
/** True if the user has intervened at or before the displayed moment. */
export const isTakenOver = computed(() => {
  const { takenOverMs = null, actions = [] } = play.value ?? {};
  const { ms } = shown.value;
  return (takenOverMs !== null && takenOverMs <= ms) || (actions[0] !== undefined && actions[0].atMs <= ms);
});

/** The update interval for text and tables, in real milliseconds. */
const SHOWN_EVERY_MS = 80;
/** How far the simulation runs ahead of the display, in real milliseconds. */
const AHEAD_MS = 50;

/** How many message delays a forward step waits for an event. This exceeds the duration of an election. */
const FLIGHTS_AWAITED = 60;
/** The most simulated time that is computed in advance to open a link. */
const PREPARED_MS_MAX = 300_000;

export const isReducedMotion = matchMedia('(prefers-reduced-motion: reduce)');

/** The run being computed. It replaces the displayed run once it reaches the start time. */
let next: { readonly recording: Recording; readonly play: Play; readonly servers: number } | null = null;
/** The play that results from an action in the past, until its run is displayed. */
let wanted: Play | null = null;
/** The time at which to start displaying the next recording, or null for its beginning. */
let startMs: number | null = null;
let shownAgoMs = 0;
/** The index of the next caption to show. */
let nextSentence = 0;
let readingLeftMs = 0;
/** The number of message delays that a pending forward step may still wait for an event. */
let awaitedFlights = 0;
const pace = new Pace();

const engine = new Engine({
  onLibrary: (given) => (library.value = given),
  onOpened(opened, servers) {
    if (opened === null) {
      isPreparing.value = false;
      fault.value = 'This link does not match any scene or simulation. Choose one from the list.';
      return;
    }
    next = { recording: new Recording(), play: opened, servers };
  },
  onChanges(changes, edgeMs) {
    const target = next?.recording ?? recording.value;
    for (const change of changes) target.add(change);
    target.edgeMs = edgeMs;
    if (next !== null) showNext(next);
    else if (awaitedFlights > 0) showNextStep();
  },
  onAction(action) {
    const current = play.value;
    if (current === null) return;
    setPlay({ ...current, actions: [...current.actions, action] });
    show(recording.value.edgeMs);
  },
  onFailure: (message) => (fault.value = `The simulator crashed: ${message}`),
});

/** Sets the current play and stores it in the URL, so that it can be shared. */
function setPlay(changed: Play): void {
  play.value = changed;
  history.replaceState(null, '', `#${formatPlay(changed)}`);
}

function showNext(ready: NonNullable<typeof next>): void {
  const { recording: made } = ready;
  const { kind } = ready.play.script;
  const isOpen = made.openingMs > 0 || kind === 'world' || kind === 'scenario';
  const missingMs = (startMs ?? 0) - made.edgeMs;
  if (!isOpen || missingMs > 0) {
    if (engine.isBusy) return;
    // The link points to a time after the last action, so run the simulation up to that time.
    if (missingMs < PREPARED_MS_MAX && made.end?.failure == null)
      return engine.advance(made.edgeMs + missingMs);
  }
  next = null;
  wanted = null;
  batch(() => {
    recording.value = made;
    serverCount.value = ready.servers;
    isPreparing.value = false;
    setPlay(ready.play);
    jump(startMs ?? made.openingMs);
    // Show the first caption, which is due at the opening.
    if (startMs === null) nextSentence = 0;
  });
  pace.rest();
}

/** Displays the given moment. */
export function show(ms: number): void {
  batch(() => {
    nowMs.value = ms;
    shown.value = { ms };
  });
}

/** Seeks to a moment that the user has chosen. */
export function jump(ms: number): void {
  const { openingMs, edgeMs, sentences } = recording.value;
  nextSentence = sentences.filter(({ atMs }) => atMs <= ms).length;
  batch(() => {
    sentence.value = sentences[nextSentence - 1] ?? null;
    isReading.value = false;
    show(Math.min(Math.max(ms, openingMs), edgeMs));
  });
}

export function step(direction: 1 | -1): void {
  isPlaying.value = false;
  const ms = recording.value.step(nowMs.value, direction);
  if (ms !== undefined) jump(ms);
  else if (direction === 1 && !engine.isBusy && !hasFailed()) {
    // The next event has not been simulated yet.
    awaitedFlights = FLIGHTS_AWAITED;
    advanceByFlight();
  }
}

function advanceByFlight(): void {
  awaitedFlights--;
  engine.advance(recording.value.edgeMs + recording.value.flightMs);
}

function showNextStep(): void {
  const ms = recording.value.step(nowMs.value, 1);
  if (ms === undefined && awaitedFlights > 0) return advanceByFlight();
  awaitedFlights = 0;
  jump(ms ?? recording.value.edgeMs);
}

/** Opens the play that a URL fragment specifies. */
export function open(text: string, fromMs: number | null = null): void {
  startMs = fromMs;
  next = null;
  wanted = null;
  batch(() => {
    fault.value = null;
    isPreparing.value = true;
  });
  engine.open(text);
}

/** How far the simulation runs ahead of the display in interactive mode, in simulated milliseconds. */
const aheadMs = (): number => (pace.msPerSecond * speed.value * AHEAD_MS) / 1_000;

const hasFailed = (): boolean => recording.value.end?.failure != null;

/** Applies user actions at the displayed moment, discarding everything that happened after it. */
export function act(...done: readonly Action[]): void {
  const current = wanted ?? play.value;
  if (current === null) return;
  const { edgeMs, end } = recording.value;
  const isAtEdge = nowMs.value >= edgeMs - 3 * aheadMs();
  if (isAtEdge && !isPreparing.value && !hasFailed()) return done.forEach((action) => engine.do(action));
  const atMs = nowMs.value;
  const { takenOverMs, actions } = current;
  const scriptEndsMs = takenOverMs ?? end?.atMs ?? Infinity;
  const changed: Play = {
    ...current,
    takenOverMs: atMs < scriptEndsMs ? atMs : takenOverMs,
    actions: [
      ...actions.filter((action) => action.atMs <= atMs),
      ...done.map((action) => ({ ...action, atMs })),
    ],
  };
  open(formatPlay(changed), atMs);
  wanted = changed;
}

/** Resumes playback after a caption. */
export function resume(): void {
  isReading.value = false;
  isPlaying.value = true;
}

function say(said: Sentence): void {
  nextSentence++;
  readingLeftMs = readingMs(said);
  batch(() => {
    sentence.value = said;
    isReading.value = true;
    show(Math.max(nowMs.value, said.atMs));
  });
}

/** Called on every animation frame with the elapsed real time. */
export function tick(realMs: number): void {
  // Do not catch up on time spent in a background tab.
  const passedMs = Math.min(realMs, 250);
  const { value: made } = recording;
  if (play.value === null || isPreparing.value || !isPlaying.value) return;
  if (isReading.value) {
    readingLeftMs -= realMs;
    isReading.value = readingLeftMs > 0;
    return;
  }
  const from = nowMs.value;
  const to = isReducedMotion.matches
    ? pace.stepAfter(passedMs, made, from)
    : from + pace.advance(passedMs, made, from, play.value.script.kind) * speed.value;
  const said = made.sentences[nextSentence];
  if (said !== undefined && said.atMs <= to) return say(said);
  const { end, edgeMs } = made;
  if (end !== null && from < end.atMs && to >= end.atMs && end.atMs > made.openingMs) {
    isPlaying.value = false;
    return show(end.atMs);
  }
  if (to + aheadMs() > edgeMs && !engine.isBusy && !hasFailed()) engine.advance(to + 2 * aheadMs());
  nowMs.value = Math.min(to, edgeMs);
  shownAgoMs += passedMs;
  if (shownAgoMs < SHOWN_EVERY_MS && made.step(shown.value.ms, 1) === made.step(nowMs.value, 1)) return;
  shownAgoMs = 0;
  shown.value = { ms: nowMs.value };
}

/** How long a caption pauses playback. Allows time to look at the stage as well. */
export const readingMs = ({ text }: Sentence): number => 900 + 230 * text.split(' ').length;
