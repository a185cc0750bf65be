import { signal } from '@preact/signals';
import { escapedOf } from '../keys/key-text.ts';
import { leave, leaving } from './unsaved.ts';

export const views = [
  'cluster',
  'keys',
  'live',
  'load',
  'slow',
  'storage',
  'access',
  'quotas',
  'backups',
] as const;
export type View = (typeof views)[number];

/** Query fields. Values stay percent-encoded, so they are identical in the console, the API and shared links. */
export type Fields = Readonly<Record<string, string | undefined>>;

export interface Route {
  readonly view: View;
  readonly fields: Fields;
}

/** Escapes a value as the server does. A link that was typed by hand can differ, and keys are compared as text. */
const normalized = (value: string): string =>
  value.replaceAll(/%([\da-f]{2})|./gi, (sign, digits?: string) =>
    escapedOf(digits === undefined ? sign : String.fromCharCode(Number.parseInt(digits, 16))),
  );

/** Parses the route from the URL fragment, which browsers never send, so keys stay out of server logs. */
function read(): Route {
  const [name = '', query = ''] = location.hash.replace(/^#\/?/, '').split(/\?(.*)/, 2);
  const pairs = query.split('&').map((pair) => pair.split(/=(.*)/, 2) as [string, string?]);
  return {
    view: views.find((view) => view === name) ?? 'cluster',
    // In a pattern, `*` and `%2A` differ.
    fields: Object.fromEntries(
      pairs.map(([field, value = '']) => [field, field === 'match' ? value : normalized(value)]),
    ),
  };
}

/** The current route. */
export const route = signal(read());

/** True if both routes show the same view and key, so navigating between them loses no edits. */
const isSameDocument = (a: Route, b: Route): boolean =>
  a.view === b.view && a.fields['key'] === b.fields['key'];

addEventListener('hashchange', () => {
  const here = route.peek();
  const next = read();
  if (isSameDocument(next, here)) {
    leaving.value = null;
    route.value = next;
    return;
  }
  leave(
    () => {
      route.value = next;
    },
    () => history.replaceState(null, '', linkTo(here.view, here.fields)),
  );
});

/** Builds the URL of a view, omitting empty fields. */
export function linkTo(view: View, fields: Fields = {}): string {
  const pairs = Object.entries(fields).flatMap(([name, value]) =>
    value === undefined || value === '' ? [] : [`${name}=${value}`],
  );
  return `#/${view}${pairs.length === 0 ? '' : `?${pairs.join('&')}`}`;
}

export function goTo(view: View, fields: Fields = {}): void {
  location.hash = linkTo(view, fields);
}

/** Navigates without adding a history entry. Used while the user is typing. */
export function replaceWith(view: View, fields: Fields = {}): void {
  history.replaceState(null, '', linkTo(view, fields));
  route.value = read();
}
