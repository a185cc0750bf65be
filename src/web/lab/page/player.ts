import { batch, computed, signal } from '@preact/signals';
import type { Action } from '../../../verification/sim/manual/actions.ts';
import { formatPlay, type Play } from '../play.ts';
import type { Library } from '../protocol.ts';
import { Engine } from './engine.ts';
import { Pace } from './pace.ts';
import { Recording, type Sentence } from './recording.ts';

/** What the page shows; everything on it follows from these. */
export const library = signal<Library | null>(null);
/** Null: nothing was chosen yet, and the page shows what there is. */
export const play = signal<Play | null>(null);
export const serverCount = signal(0);
export const recording = signal(new Recording());
/** The moment that is shown, in milliseconds of the simulation; moves with every frame. */
export const nowMs = signal(0);
/** The same for words and rows: as often as they need it, and when something else has happened by that moment. */
export const shown = signal({ ms: 0 });
export const isPlaying = signal(true);
export const speed = signal(1);
/** The sentence that was said last. */
export const sentence = signal<Sentence | null>(null);
/** Time waits until it is read. */
export const isReading = signal(false);
/** Another run is being computed. */
export const isPreparing = signal(false);
export const fault = signal<string | null>(null);
/** Whether people have changed what happens in the moment that is shown. */
export const isTakenOver = computed(() => {
  const { takenOverMs = null, deeds = [] } = play.value ?? {};
  const { ms } = shown.value;
  return (takenOverMs !== null && takenOverMs <= ms) || (deeds[0] !== undefined && deeds[0].atMs <= ms);
});

/** Words and rows change so often at most, in real milliseconds. */
const SHOWN_EVERY_MS = 80;
/** As far ahead of what is shown the servers are, in real milliseconds. */
const AHEAD_MS = 50;

/** Longer than an election takes. */
const FLIGHTS_AWAITED = 60;
/** Nobody waits for the run of a longer time. */
const PREPARED_MS_MAX = 300_000;

export const isReducedMotion = matchMedia('(prefers-reduced-motion: reduce)');

/** What is being computed; it takes the place of what is shown as soon as it has come to the moment that is to be shown. */
let next: { readonly recording: Recording; readonly play: Play; readonly servers: number } | null = null;
/** What somebody wants who has done something in the past, until it is shown. */
let wanted: Play | null = null;
/** Where the next recording is to be shown from; null: from its beginning. */
let startMs: number | null = null;
let shownAgoMs = 0;
/** Sentences before it were said. */
let nextSentence = 0;
let readingLeftMs = 0;
/** Somebody waits for the next thing that happens, for so many flights of a message at most. */
let awaitedFlights = 0;
const pace = new Pace();

const engine = new Engine({
  onLibrary: (given) => (library.value = given),
  onOpened(opened, servers) {
    if (opened === null) {
      isPreparing.value = false;
      fault.value = 'This address names nothing that can be played. Choose something else.';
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
  onAction(deed) {
    const current = play.value;
    if (current === null) return;
    setPlay({ ...current, deeds: [...current.deeds, deed] });
    show(recording.value.edgeMs);
  },
  onFailure: (message) => (fault.value = `The simulator broke: ${message}`),
});

/** The address says what is played: it can be sent to somebody. */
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
    // Whoever sent the address let time go on after what he did last.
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
    // The first one is said at the opening.
    if (startMs === null) nextSentence = 0;
  });
  pace.rest();
}

/** Shows a moment, and stays there if time does not go on. */
export function show(ms: number): void {
  batch(() => {
    nowMs.value = ms;
    shown.value = { ms };
  });
}

/** Goes to a moment that somebody chose. */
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
    // Behind the edge nothing has happened yet.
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

/** Begins something else: `text` is what stands behind the `#` of an address. */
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

/** How far the servers are ahead of what is shown, where people decide what happens. */
const aheadMs = (): number => (pace.msPerSecond * speed.value * AHEAD_MS) / 1_000;

const hasFailed = (): boolean => recording.value.end?.failure != null;

/** Somebody does something to the servers at the moment that is shown: what came after it, did not happen. */
export function act(...done: readonly Action[]): void {
  const current = wanted ?? play.value;
  if (current === null) return;
  const { edgeMs, end } = recording.value;
  const isAtEdge = nowMs.value >= edgeMs - 3 * aheadMs();
  if (isAtEdge && !isPreparing.value && !hasFailed()) return done.forEach((deed) => engine.do(deed));
  const atMs = nowMs.value;
  const { takenOverMs, deeds } = current;
  const scriptEndsMs = takenOverMs ?? end?.atMs ?? Infinity;
  const changed: Play = {
    ...current,
    takenOverMs: atMs < scriptEndsMs ? atMs : takenOverMs,
    deeds: [...deeds.filter((deed) => deed.atMs <= atMs), ...done.map((deed) => ({ ...deed, atMs }))],
  };
  open(formatPlay(changed), atMs);
  wanted = changed;
}

/** The sentence is read: time goes on. */
export function goOn(): void {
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

/** Called with every frame, after so many real milliseconds. */
export function tick(realMs: number): void {
  // After a while in the background nothing is made up for.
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

/** Long enough for somebody who looks at the stage, too. */
export const readingMs = ({ text }: Sentence): number => 900 + 230 * text.split(' ').length;
