import { useSignal } from '@preact/signals';
import type { Action } from '../../../verification/sim/manual/actions.ts';
import { Button } from '../../ui/index.ts';
import type { Layout } from './layout.ts';
import { Menu } from './menu.tsx';
import { act, recording, shown } from './player.ts';

const FREEZE_MS = 1_000;
const SLOW_SYNC_MS = 200;
const HOUR_MS = 3_600_000;

/** The last value written. The form suggests the next number, so that each write is distinct. */
let lastValue = 0;

/** The faults and client requests available for a server. */
export function ServerMenu({ id, layout }: { readonly id: number; readonly layout: Layout }) {
  const ms = shown.value.ms;
  const state = recording.value.server(id, ms);
  const key = useSignal('x');
  const value = useSignal(String(lastValue + 1));
  if (state === undefined) return null;
  const { x = 0, y = 0 } = layout.positions.get(id) ?? {};
  const others = [...layout.positions.keys()].filter((other) => other !== id);
  const isCut = (other: number): boolean =>
    recording.value.link(id, other, ms).isCut || recording.value.link(other, id, ms).isCut;
  const isAlone = others.every(isCut);
  const has = (trouble: string): boolean => state.troubles.includes(trouble);
  const action = (given: Omit<Action, 'server'>) => () => act({ server: id, ...given });
  const write = (event: Event): void => {
    event.preventDefault();
    lastValue = Math.max(lastValue, Number(value.value) || 0);
    act({ kind: 'put', server: id, key: key.value, value: value.value });
    value.value = String(lastValue + 1);
  };
  return (
    <Menu title={`Server ${id}`} layout={layout} x={x} y={y}>
      <div class="menu-rows">
        {state.isUp ? (
          <Button icon="close" onClick={action({ kind: 'kill' })}>
            Kill
          </Button>
        ) : (
          <Button icon="play" onClick={action({ kind: 'start' })}>
            Start
          </Button>
        )}
        <Button aria-pressed={isAlone} onClick={action({ kind: isAlone ? 'rejoin' : 'isolate' })}>
          Isolate
        </Button>
        <Button disabled={!state.isUp} onClick={action({ kind: 'pause', ms: FREEZE_MS })}>
          Freeze 1 s
        </Button>
        <Button onClick={action({ kind: 'jump-clock', ms: HOUR_MS })}>Clock +1 h</Button>
        <Button
          aria-pressed={has('slow disk')}
          onClick={action({ kind: 'slow-disk', ms: has('slow disk') ? 0 : SLOW_SYNC_MS })}
        >
          Slow disk
        </Button>
        <Button
          aria-pressed={has('full disk')}
          onClick={action({ kind: has('full disk') ? 'empty-disk' : 'fill-disk' })}
        >
          Full disk
        </Button>
      </div>
      <fieldset class="menu-links">
        <legend>Cut link to</legend>
        {others.map((other) => (
          <Button
            key={other}
            aria-label={`Server ${other}`}
            aria-pressed={isCut(other)}
            onClick={() => {
              const kind = isCut(other) ? 'join' : 'cut';
              act({ kind, server: id, other }, { kind, server: other, other: id });
            }}
          >
            {other}
          </Button>
        ))}
      </fieldset>
      <form class="menu-client" onSubmit={write}>
        <p>Send a client request</p>
        <input
          class="input"
          aria-label="Key"
          maxLength={40}
          pattern="[!-~]+"
          required
          value={key.value}
          onInput={({ currentTarget }) => {
            key.value = currentTarget.value;
          }}
        />
        <span>=</span>
        <input
          class="input"
          aria-label="Value"
          maxLength={200}
          value={value.value}
          onInput={({ currentTarget }) => {
            value.value = currentTarget.value;
          }}
        />
        <Button type="submit" kind="primary">
          Write
        </Button>
        <Button onClick={() => act({ kind: 'get', server: id, key: key.value })}>Read</Button>
      </form>
    </Menu>
  );
}
