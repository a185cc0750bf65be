import { computed, signal } from '@preact/signals';
import { Button } from './button.tsx';

const themes = ['system', 'light', 'dark'] as const;
type Theme = (typeof themes)[number];

const STORED = 'kvraft-theme';

/** Reads the saved theme. If storage is disabled, the choice lasts only until the page is closed. */
function stored(): Theme {
  try {
    const value = localStorage.getItem(STORED);
    return themes.find((theme) => theme === value) ?? 'system';
  } catch {
    return 'system';
  }
}

const theme = signal<Theme>(stored());

const system = matchMedia('(prefers-color-scheme: dark)');
const isSystemDark = signal(system.matches);
system.addEventListener('change', () => (isSystemDark.value = system.matches));

/** Canvases subscribe to this signal to redraw when the theme changes. */
export const isDark = computed(() =>
  theme.value === 'system' ? isSystemDark.value : theme.value === 'dark',
);

function show(): void {
  if (theme.value === 'system') delete document.documentElement.dataset['theme'];
  else document.documentElement.dataset['theme'] = theme.value;
}
show();

const titles = { system: 'system', light: 'light', dark: 'dark' } as const;

/** A button that cycles through the system, light and dark themes. */
export function ThemeButton() {
  const next = (): void => {
    theme.value = themes[(themes.indexOf(theme.value) + 1) % themes.length] ?? 'system';
    show();
    try {
      localStorage.setItem(STORED, theme.value);
    } catch {
      // Storage is disabled, so the choice is not saved.
    }
  };
  return (
    <Button kind="quiet" icon={theme.value} aria-label={`Theme: ${titles[theme.value]}`} onClick={next} />
  );
}

/** A server's colour depends only on its ID, so it is the same in every view and in the lab. */
export const colourOfServer = (id: number): string => `var(--series-${(id % 7) + 1})`;
