import type { Layout } from './layout.ts';
import { selected } from './selection.ts';

/** Click targets for the links, wide enough for touch. Keyboard users can cut links from a server's menu. */
export function Links({ layout }: { readonly layout: Layout }) {
  const { positions, width, height } = layout;
  const ids = [...positions.keys()];
  const pairs = ids.flatMap((from) => ids.filter((to) => to > from).map((to) => [from, to] as const));
  return (
    <svg class="links" width={width} height={height} aria-hidden="true">
      {pairs.map(([from, to]) => {
        const [a, b] = [positions.get(from), positions.get(to)];
        return (
          <line
            key={`${from}-${to}`}
            x1={a?.x}
            y1={a?.y}
            x2={b?.x}
            y2={b?.y}
            onClick={() => {
              selected.value = { kind: 'link', from, to };
            }}
          >
            <title>{`Link between ${from} and ${to}`}</title>
          </line>
        );
      })}
    </svg>
  );
}
