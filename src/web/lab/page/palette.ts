/** Resolves the design's colours for the canvas, which cannot use CSS variables. */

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
  /** Indexed by server ID, starting at 1. */
  readonly servers: readonly string[];
}

/** The number of distinct server colours. Larger clusters reuse them. */
const COLOURS = 7;
const SERVERS_MAX = 9;

const seriesOf = (id: number): string => `series-${((id - 1) % COLOURS) + 1}`;

/** Returns a server's colour as a CSS value. */
export const colourOf = (id: number): string => `var(--${seriesOf(id)})`;

const isDark = matchMedia('(prefers-color-scheme: dark)');

let known: { readonly theme: string; readonly palette: Palette } | null = null;

/** Returns the colours of the current theme. */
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
