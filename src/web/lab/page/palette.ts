/** Resolves the design's colours for the canvas, which cannot use CSS variables. */
import { colourOfServer } from '../../ui/index.ts';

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
  /** Indexed by server ID. */
  readonly servers: readonly string[];
}

const SERVERS_MAX = 9;

const isDark = matchMedia('(prefers-color-scheme: dark)');

let known: { readonly theme: string; readonly palette: Palette } | null = null;

/** Returns the colours of the current theme. */
export function paletteOf(element: HTMLElement): Palette {
  const theme = `${document.documentElement.dataset['theme']} ${isDark.matches}`;
  if (known?.theme === theme) return known.palette;
  const probe = element.appendChild(document.createElement('i'));
  const colour = (css: string): string => {
    probe.style.color = css;
    return getComputedStyle(probe).color;
  };
  const palette = {
    ...(Object.fromEntries(names.map((name) => [name, colour(`var(--${name})`)])) as Record<Name, string>),
    servers: Array.from({ length: SERVERS_MAX }, (_, id) => colour(colourOfServer(id))),
  };
  probe.remove();
  known = { theme, palette };
  return palette;
}
