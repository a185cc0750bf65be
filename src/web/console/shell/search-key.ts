import { useEffect } from 'preact/hooks';
import { goTo } from './address.ts';

const FIELD = '.search input';

const focusSearch = (): boolean => {
  const field = document.querySelector<HTMLInputElement>(FIELD);
  field?.focus();
  return field !== null;
};

/** The key `/` leads to the search of the view, and from views that have none to that of the keys. */
export function useSearchKey(): void {
  useEffect(() => {
    const listen = (event: KeyboardEvent): void => {
      const { target, key, ctrlKey, metaKey, altKey } = event;
      const isTyping =
        target instanceof HTMLElement && target.matches('input, textarea, select, dialog *, .login *');
      if (key !== '/' || isTyping || ctrlKey || metaKey || altKey) return;
      event.preventDefault();
      if (focusSearch()) return;
      goTo('keys');
      // The view is there once the address has changed, and was drawn.
      addEventListener('hashchange', () => requestAnimationFrame(focusSearch), { once: true });
    };
    addEventListener('keydown', listen);
    return () => removeEventListener('keydown', listen);
  }, []);
}

/** From the search down into what it has found. */
export function enterResults(): void {
  document.querySelector<HTMLElement>('.row-list [tabindex="0"], .table tbody a')?.focus();
}
