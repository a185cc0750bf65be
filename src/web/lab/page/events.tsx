import { useSignal } from '@preact/signals';
import { jump, isPlaying, recording, shown } from './player.ts';

const LINES_SHOWN = 400;
/** Routine messages, which are hidden because they would dominate the trace. */
const CALM = /Heartbeat|LogTime/;

/** The trace up to the displayed moment, newest first, in the format of `kvraft sim --trace`. */
export function Events() {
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
