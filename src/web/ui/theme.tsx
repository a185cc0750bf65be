import { computed, signal } from '@preact/signals';
import { Button } from './button.tsx';

const themes = ['system', 'light', 'dark'] as const;
type Theme = (typeof themes)[number];

const STORED = 'kvraft-theme';

/** A browser may be told to keep nothing; then the choice lasts as long as the page. */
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

/** For what is drawn, and has to be drawn anew in other colours. */
export const isDark = computed(() =>
  theme.value === 'system' ? isSystemDark.value : theme.value === 'dark',
);

function show(): void {
  if (theme.value === 'system') delete document.documentElement.dataset['theme'];
  else document.documentElement.dataset['theme'] = theme.value;
}
show();

const titles = { system: 'as the system', light: 'light', dark: 'dark' } as const;

/** Leads from one to the next: as the system, light, dark. */
export function ThemeButton() {
  const next = (): void => {
    theme.value = themes[(themes.indexOf(theme.value) + 1) % themes.length] ?? 'system';
    show();
    try {
      localStorage.setItem(STORED, theme.value);
    } catch {
      // It is not kept.
    }
  };
  return (
    <Button kind="quiet" icon={theme.value} aria-label={`Colours: ${titles[theme.value]}`} onClick={next} />
  );
}
