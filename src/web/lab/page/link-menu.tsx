import { Button } from '../../ui/index.ts';
import type { Layout } from './layout.ts';
import { Menu } from './menu.tsx';
import { act, recording, shown } from './player.ts';

/** The extra delay on a slow link. */
const SLOW_MS = 60;

interface LinkMenuProps {
  readonly from: number;
  readonly to: number;
  readonly layout: Layout;
}

/** The actions for the link between two servers. */
export function LinkMenu({ from, to, layout }: LinkMenuProps) {
  const [a, b] = [layout.positions.get(from), layout.positions.get(to)];
  if (a === undefined || b === undefined) return null;
  const directions = [
    [from, to],
    [to, from],
  ] as const;
  const link = (direction: readonly [number, number]) => recording.value.link(...direction, shown.value.ms);
  const isCut = directions.every((direction) => link(direction).isCut);
  const isSlow = directions.some((direction) => link(direction).slowMs > 0);
  return (
    <Menu title={`Link between ${from} and ${to}`} layout={layout} x={(a.x + b.x) / 2} y={(a.y + b.y) / 2}>
      <div class="menu-rows">
        <Button
          aria-pressed={isCut}
          onClick={() => {
            act(
              ...directions.map(
                ([server, other]) => ({ kind: isCut ? 'join' : 'cut', server, other }) as const,
              ),
            );
          }}
        >
          Cut both ways
        </Button>
        <Button
          aria-pressed={isSlow}
          onClick={() => {
            const ms = isSlow ? 0 : SLOW_MS;
            act(...directions.map(([server, other]) => ({ kind: 'slow-link', server, other, ms }) as const));
          }}
        >
          Slow down
        </Button>
        {directions.map((direction) => {
          const [server, other] = direction;
          return (
            <Button
              key={server}
              aria-pressed={link(direction).isCut}
              onClick={() => act({ kind: link(direction).isCut ? 'join' : 'cut', server, other })}
            >
              {`Cut ${server} → ${other}`}
            </Button>
          );
        })}
      </div>
    </Menu>
  );
}
