import { signal } from '@preact/signals';
import { leave, leaving } from './unsaved.ts';

export const views = ['cluster', 'keys', 'live', 'slow'] as const;
export type View = (typeof views)[number];

/** Values are escaped as in the paths of the server: so they are the same here, there, and in a link that somebody sends. */
export type Fields = Readonly<Record<string, string | undefined>>;

export interface Place {
  readonly view: View;
  readonly fields: Fields;
}

/** A link that was typed by hand can contain characters that mean something else in the query of a request. */
const escaped = (value: string): string => value.replaceAll(/[+#]/g, encodeURIComponent);

/** The address stands behind the `#`: browsers tell it to no server, and to no log of one. */
function read(): Place {
  const [name = '', query = ''] = location.hash.replace(/^#\/?/, '').split('?', 2);
  const pairs = query.split('&').map((pair) => pair.split('=', 2) as [string, string?]);
  return {
    view: views.find((view) => view === name) ?? 'cluster',
    fields: Object.fromEntries(pairs.map(([field, value = '']) => [field, escaped(value)])),
  };
}

/** What the reader looks at. */
export const place = signal(read());

/** Whether what is open in one place is open in the other, too. */
const areBeside = (a: Place, b: Place): boolean => a.view === b.view && a.fields['key'] === b.fields['key'];

addEventListener('hashchange', () => {
  const here = place.peek();
  const next = read();
  if (areBeside(next, here)) {
    leaving.value = null;
    place.value = next;
    return;
  }
  leave(
    () => {
      place.value = next;
    },
    () => history.replaceState(null, '', linkTo(here.view, here.fields)),
  );
});

/** The address of a view; fields that are empty are left out. */
export function linkTo(view: View, fields: Fields = {}): string {
  const pairs = Object.entries(fields).flatMap(([name, value]) =>
    value === undefined || value === '' ? [] : [`${name}=${value}`],
  );
  return `#/${view}${pairs.length === 0 ? '' : `?${pairs.join('&')}`}`;
}

export function goTo(view: View, fields: Fields = {}): void {
  location.hash = linkTo(view, fields);
}

/** The same, while something is typed: the way back leads past it. */
export function replaceWith(view: View, fields: Fields = {}): void {
  history.replaceState(null, '', linkTo(view, fields));
  place.value = read();
}
