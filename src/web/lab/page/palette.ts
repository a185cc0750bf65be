/** The colours of the design, for the canvas: it knows no variables of CSS. */

const names = [
  'line',
  'line-strong',
  'ink',
  'ink-quiet',
  'ground',
  'surface',
  'accent',
  'warn',
  'bad',
  'good',
] as const;
type Name = (typeof names)[number];

export interface Palette extends Readonly<Record<Name, string>> {
  /** By server id, from 1 on. */
  readonly servers: readonly string[];
}

/** Colours for servers; in a larger cluster some share one. */
const COLOURS = 7;
const SERVERS_MAX = 9;

const seriesOf = (id: number): string => `series-${((id - 1) % COLOURS) + 1}`;

/** The colour of a server, in the words of CSS. */
export const colourOf = (id: number): string => `var(--${seriesOf(id)})`;

const isDark = matchMedia('(prefers-color-scheme: dark)');

let known: { readonly theme: string; readonly palette: Palette } | null = null;

/** As they are now: they change with the theme. */
export function paletteOf(element: HTMLElement): Palette {
  const theme = `${document.documentElement.dataset['theme']} ${isDark.matches}`;
  if (known?.theme === theme) return known.palette;
  const probe = element.appendChild(document.createElement('i'));
  const colour = (name: string): string => {
    probe.style.color = `var(--${name})`;
    return getComputedStyle(probe).color;
  };
  const palette = {
    ...(Object.fromEntries(names.map((name) => [name, colour(name)])) as Record<Name, string>),
    servers: ['', ...Array.from({ length: SERVERS_MAX }, (_, at) => colour(seriesOf(at + 1)))],
  };
  probe.remove();
  known = { theme, palette };
  return palette;
}
