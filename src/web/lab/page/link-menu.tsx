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
  const [a, b] = [layout.places.get(from), layout.places.get(to)];
  if (a === undefined || b === undefined) return null;
  const ways = [
    [from, to],
    [to, from],
  ] as const;
  const link = (way: readonly [number, number]) => recording.value.link(...way, shown.value.ms);
  const isCut = ways.every((way) => link(way).isCut);
  const isSlow = ways.some((way) => link(way).slowMs > 0);
  return (
    <Menu title={`Link between ${from} and ${to}`} layout={layout} x={(a.x + b.x) / 2} y={(a.y + b.y) / 2}>
      <div class="menu-rows">
        <Button
          aria-pressed={isCut}
          onClick={() => {
            act(...ways.map(([server, other]) => ({ kind: isCut ? 'join' : 'cut', server, other }) as const));
          }}
        >
          Cut both ways
        </Button>
        <Button
          aria-pressed={isSlow}
          onClick={() => {
            const ms = isSlow ? 0 : SLOW_MS;
            act(...ways.map(([server, other]) => ({ kind: 'slow-link', server, other, ms }) as const));
          }}
        >
          Slow down
        </Button>
        {ways.map((way) => {
          const [server, other] = way;
          return (
            <Button
              key={server}
              aria-pressed={link(way).isCut}
              onClick={() => act({ kind: link(way).isCut ? 'join' : 'cut', server, other })}
            >
              {`Cut ${server} → ${other}`}
            </Button>
          );
        })}
      </div>
    </Menu>
  );
}
