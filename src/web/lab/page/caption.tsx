import { Button } from '../../ui/index.ts';
import { formatPlay, playOf } from '../play.ts';
import {
  resume,
  isPlaying,
  isPreparing,
  isReading,
  isTakenOver,
  library,
  play,
  readingMs,
  recording,
  sentence,
  shown,
} from './player.ts';

/** The caption below the stage. */
export function Caption() {
  const { value: current } = play;
  const { end } = recording.value;
  const isOver = end !== null && shown.value.ms >= end.atMs;
  return (
    <div class="caption">
      <div aria-live="polite">
        {end?.failure != null && isOver ? <Failure text={end.failure} /> : <Words />}
      </div>
      {isReading.value && !isPreparing.value && <Reading />}
      {isOver && current?.script.kind === 'scene' && !isTakenOver.value && (
        <Next name={current.script.name} />
      )}
    </div>
  );
}

const Failure = ({ text }: { readonly text: string }) => (
  <p class="caption-failure">
    <b>Invariant violated.</b> {text}
  </p>
);

/** Prevents line breaks inside `x = 1`. */
const keepTogether = (text: string): string => text.replaceAll(' = ', '\u00a0=\u00a0');

function Words() {
  const { value: current } = play;
  if (isPreparing.value) return <p class="quiet">Running the simulation …</p>;
  if (sentence.value !== null && !isTakenOver.value)
    return <p class="caption-sentence">{keepTogether(sentence.value.text)}</p>;
  if (current?.script.kind === 'scene' && isTakenOver.value)
    return (
      <p class="quiet">
        You have taken over this scene.{' '}
        <a href={`#${formatPlay(playOf(current.script))}`}>Back to the scene</a>
      </p>
    );
  const note = recording.value.note(shown.value.ms);
  if (note !== undefined && !isTakenOver.value) return <p class="caption-note">{note}</p>;
  return <p class="quiet">Click a server or a link to inject faults, or to write and read keys.</p>;
}

/** The Continue button, with a bar that shows the remaining pause. */
const Reading = () => (
  <div class="caption-reading">
    <Button kind="primary" icon="next" onClick={resume}>
      Continue
    </Button>
    <span
      key={sentence.value?.atMs}
      class="caption-time"
      style={{
        animationDuration: `${sentence.value === null ? 0 : readingMs(sentence.value)}ms`,
        animationPlayState: isPlaying.value ? 'running' : 'paused',
      }}
    />
  </div>
);

/** The buttons shown at the end of a scene. */
function Next({ name }: { readonly name: string }) {
  const scenes = library.value?.scenes ?? [];
  const next = scenes[scenes.findIndex((scene) => scene.name === name) + 1];
  return (
    <div class="caption-reading">
      {next === undefined ? (
        <a class="button is-primary" href="#">
          All scenes
        </a>
      ) : (
        <a class="button is-primary" href={`#${formatPlay(playOf({ kind: 'scene', name: next.name }))}`}>
          Next: {next.title}
        </a>
      )}
      <Button
        icon="play"
        onClick={() => {
          isPlaying.value = true;
        }}
      >
        Keep experimenting
      </Button>
    </div>
  );
}
