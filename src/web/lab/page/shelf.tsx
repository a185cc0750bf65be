import { useSignal } from '@preact/signals';
import { Button } from '../../ui/index.ts';
import { formatPlay, playOf, type Script } from '../play.ts';
import type { Titled } from '../protocol.ts';
import { library } from './player.ts';

const addressOf = (script: Script, seed = 1): string => `#${formatPlay(playOf(script, seed))}`;

/** The start page, which lists everything that can be played. */
export function Shelf() {
  const { scenes = [], scenarios = [] } = library.value ?? {};
  return (
    <main class="shelf">
      <header>
        <h1>Watch Raft in action</h1>
        <p>These simulated servers run kvraft’s real code in your browser. You can pause, step and rewind.</p>
      </header>
      <section>
        <h2>Scenes</h2>
        <ol class="scenes">
          {scenes.map((scene, at) => (
            <Scene key={scene.name} scene={scene} number={at + 1} />
          ))}
        </ol>
      </section>
      <div class="shelf-more">
        <section>
          <h2>Sandbox</h2>
          <p class="quiet">Kill servers, cut or slow links, and write and read keys.</p>
          <p class="shelf-row">
            {[3, 5, 7].map((servers) => (
              <a key={servers} class="button" href={addressOf({ kind: 'free', servers })}>
                {servers} servers
              </a>
            ))}
          </p>
        </section>
        <RandomSimulation />
      </div>
      <details class="scenarios">
        <summary>
          <h2>All {scenarios.length} simulator scenarios</h2>
        </summary>
        <ul>
          {scenarios.map(({ name, about }) => (
            <li key={name}>
              <a href={addressOf({ kind: 'scenario', name })}>{name}</a>
              <span class="quiet">{about}</span>
            </li>
          ))}
        </ul>
      </details>
    </main>
  );
}

const Scene = ({
  scene: { name, title, about },
  number,
}: {
  readonly scene: Titled;
  readonly number: number;
}) => (
  <li>
    <a href={addressOf({ kind: 'scene', name })}>
      <span class="scene-number">{number}</span>
      <h3>{title}</h3>
      <p>{about}</p>
    </a>
  </li>
);

/** A form that opens the simulation that `kvraft sim --seed` runs. */
function RandomSimulation() {
  const seed = useSignal('1');
  const watch = (event: Event): void => {
    event.preventDefault();
    location.hash = addressOf({ kind: 'world' }, Number(seed.value));
  };
  return (
    <section>
      <h2>Random simulation</h2>
      <p class="quiet">
        The seed determines every fault, exactly as in <code>kvraft sim --seed</code>.
      </p>
      <form class="shelf-row" onSubmit={watch}>
        <input
          class="input"
          type="number"
          min="0"
          max={Number.MAX_SAFE_INTEGER}
          step="1"
          required
          aria-label="Seed"
          value={seed.value}
          onInput={({ currentTarget }) => {
            seed.value = currentTarget.value;
          }}
        />
        <Button type="submit">Run</Button>
      </form>
    </section>
  );
}
