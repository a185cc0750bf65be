import { useEffect } from 'preact/hooks';
import { goTo } from './route.ts';

const FIELD = '.search input';

const focusSearch = (): boolean => {
  const field = document.querySelector<HTMLInputElement>(FIELD);
  field?.focus();
  return field !== null;
};

/** Makes `/` focus the view's search field, or the one in the Keys view if this view has none. */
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
      // The field exists only after the route has changed and the view has rendered.
      addEventListener('hashchange', () => requestAnimationFrame(focusSearch), { once: true });
    };
    addEventListener('keydown', listen);
    return () => removeEventListener('keydown', listen);
  }, []);
}

/** Moves the focus from the search field to the results. */
export function enterResults(): void {
  document.querySelector<HTMLElement>('.row-list [tabindex="0"], .table tbody a')?.focus();
}
