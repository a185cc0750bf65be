import { Button } from '../../ui/index.ts';
import { isPlaying, jump, recording, shown, speed, step } from './player.ts';

const speeds = [0.25, 0.5, 1, 2, 4, 8];

const AHEAD_MS = 60;

/** The playback controls: pause, step, seek and speed. */
export function Transport() {
  const { openingMs, edgeMs, marks, end } = recording.value;
  const ms = shown.value.ms;
  const isScript = end !== null && ms <= end.atMs && openingMs < end.atMs;
  // In interactive mode the simulation runs only slightly ahead, so end the timeline at the displayed time.
  const endMs = !isScript && edgeMs - ms < AHEAD_MS ? ms : edgeMs;
  const lengthMs = endMs - openingMs || 1;
  const seen = marks.filter(({ atMs }) => atMs >= openingMs && atMs <= endMs);
  return (
    <div class="transport">
      <Button icon="restart" kind="quiet" aria-label="Go to start" onClick={() => jump(openingMs)} />
      <Button icon="back" kind="quiet" aria-label="Step back (←)" onClick={() => step(-1)} />
      <Button
        icon={isPlaying.value ? 'pause' : 'play'}
        aria-label={isPlaying.value ? 'Pause (space)' : 'Play (space)'}
        onClick={() => {
          isPlaying.value = !isPlaying.value;
        }}
      />
      <Button icon="next" kind="quiet" aria-label="Step forward (→)" onClick={() => step(1)} />
      <div class="timeline" style={{ '--share': String((ms - openingMs) / lengthMs) }}>
        {seen.map(({ atMs, kind, title }) => (
          <i
            key={`${atMs} ${title}`}
            class={`is-${kind}`}
            title={title}
            style={{ left: `${((atMs - openingMs) / lengthMs) * 100}%` }}
          />
        ))}
        <input
          type="range"
          aria-label="Time"
          aria-valuetext={`${Math.round(ms - openingMs)} milliseconds`}
          min={openingMs}
          max={openingMs + lengthMs}
          step="any"
          value={ms}
          onInput={({ currentTarget }) => {
            isPlaying.value = false;
            jump(Number(currentTarget.value));
          }}
        />
      </div>
      <output class="transport-time">{Math.round(ms - openingMs)} ms</output>
      <select
        class="input transport-speed"
        aria-label="Speed"
        value={speed.value}
        onChange={({ currentTarget }) => {
          speed.value = Number(currentTarget.value);
        }}
      >
        {speeds.map((each) => (
          <option key={each} value={each}>
            {each === 0.25 ? '¼' : each === 0.5 ? '½' : each}×
          </option>
        ))}
      </select>
    </div>
  );
}
