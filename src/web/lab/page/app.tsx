import { useSignal } from '@preact/signals';
import { useEffect } from 'preact/hooks';
import { Button, Mark, Notice, ThemeButton, toast, Toasts } from '../../ui/index.ts';
import { answerOf } from './answers.ts';
import { Caption } from './caption.tsx';
import { Logs } from './logs.tsx';
import {
  fault,
  resume,
  isPlaying,
  isPreparing,
  nowMs,
  open,
  play,
  step,
  tick,
  recording,
  shown,
  jump,
} from './player.ts';
import { selected } from './selection.ts';
import { Shelf } from './shelf.tsx';
import { Stage } from './stage.tsx';
import { titleOf } from './titles.ts';
import { Transport } from './transport.tsx';

const SHOWN = 8;

const LINES_SHOWN = 400;
/** Routine messages, which are hidden because they would dominate the trace. */
const CALM = /Heartbeat|LogTime/;

/** Opens whatever the URL fragment specifies. */
function followAddress(): void {
  const text = location.hash.slice(1);
  selected.value = null;
  if (text === '') {
    play.value = null;
    isPreparing.value = false;
    return;
  }
  const at = Number(new URLSearchParams(text).get('at') ?? NaN);
  isPlaying.value = !Number.isFinite(at);
  open(text, Number.isFinite(at) ? at : null);
}

function share(): void {
  const address = `${location.href}&at=${nowMs.value.toFixed(1)}`;
  navigator.clipboard.writeText(address).then(
    () => toast('Copied a link to this moment.'),
    () => toast(`Copy this link: ${address}`, 'bad'),
  );
}

const keys: Readonly<Record<string, () => void>> = {
  ' ': () => {
    isPlaying.value = !isPlaying.value;
  },
  ArrowLeft: () => step(-1),
  ArrowRight: () => step(1),
  n: resume,
  Escape: () => {
    selected.value = null;
  },
};

/** Handles keyboard shortcuts, except for keys that the focused element uses. */
function press(event: KeyboardEvent): void {
  const target = event.target as HTMLElement;
  const isTyping = target.matches('input, select, textarea');
  const isButton = event.key === ' ' && target.matches('button, a, summary');
  if (event.key !== 'Escape' && (isTyping || isButton)) return;
  if (event.ctrlKey || event.metaKey || event.altKey || play.value === null) return;
  const act = keys[event.key];
  if (act === undefined) return;
  event.preventDefault();
  act();
}

export function App() {
  useEffect(() => {
    followAddress();
    addEventListener('hashchange', followAddress);
    addEventListener('keydown', press);
    let last = performance.now();
    const frame = (at: number): void => {
      tick(at - last);
      last = at;
      requestAnimationFrame(frame);
    };
    requestAnimationFrame(frame);
  }, []);
  const title = play.value === null ? null : titleOf(play.value);
  useEffect(() => {
    document.title = title === null ? 'kvraft lab' : `${title} – kvraft lab`;
  }, [title]);
  return (
    <>
      <header class="top">
        <a class="top-name" href="#" title="All scenes">
          <Mark />
          <b>kvraft</b> lab
        </a>
        {title !== null && <h1 class="top-title">{title}</h1>}
        <span class="top-rest" />
        {play.value !== null && (
          <Button kind="quiet" icon="copy" aria-label="Copy a link to this moment" onClick={share} />
        )}
        <ThemeButton />
      </header>
      {fault.value !== null && (
        <div class="fault">
          <Notice tone="bad">{fault.value}</Notice>
        </div>
      )}
      {play.value !== null || isPreparing.value ? <Theatre /> : <Shelf />}
      <Toasts />
    </>
  );
}

const Theatre = () => (
  <main class="theatre">
    <section class="front" aria-label="Stage">
      <Stage />
      <Caption />
      <Transport />
    </section>
    <aside class="back" aria-label="Server state">
      <Logs />
      <Clients />
      <Events />
    </aside>
  </main>
);

/** The most recent client requests and their responses. */
function Clients() {
  const ms = shown.value.ms;
  const requests = recording.value.history(ms, SHOWN);
  return (
    <section class="panel">
      <h2>Clients</h2>
      {requests.length === 0 && <p class="quiet">No requests yet.</p>}
      <ul class="requests">
        {requests.map((request) => {
          const answer = answerOf(request, ms);
          return (
            <li key={request.id} class={`is-${answer?.outcome ?? 'waiting'}`}>
              <span class="quiet">
                {request.client} to {request.server}
              </span>
              <code>{request.text}</code>
              <b>{answer?.text ?? 'pending …'}</b>
            </li>
          );
        })}
      </ul>
    </section>
  );
}

/** The trace up to the displayed moment, newest first, in the format of `kvraft sim --trace`. */
function Events() {
  const isOpen = useSignal(false);
  const lines = isOpen.value
    ? recording.value.lines(shown.value.ms, LINES_SHOWN).filter(({ text }) => !CALM.test(text))
    : [];
  return (
    <details
      class="panel events"
      onToggle={({ currentTarget }) => {
        isOpen.value = currentTarget.open;
      }}
    >
      <summary>
        <h2>Events</h2>
      </summary>
      <ol>
        {lines.toReversed().map(({ atMs, text }, at) => (
          <li key={lines.length - at}>
            <button
              type="button"
              onClick={() => {
                isPlaying.value = false;
                jump(atMs);
              }}
            >
              {text.trim()}
            </button>
          </li>
        ))}
      </ol>
    </details>
  );
}
