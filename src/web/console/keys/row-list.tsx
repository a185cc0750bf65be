import type { ComponentChildren } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';

interface RowListProps {
  /** The list's accessible name. */
  readonly label: string;
  /** Identifies what is listed. When it changes, the list returns to its first row. */
  readonly contents: string;
  readonly count: number;
  /** Renders a row as a link with the given attributes. */
  readonly row: (
    at: number,
    link: { readonly tabIndex: number; readonly 'data-at': number },
  ) => ComponentChildren;
  /** Called when the user scrolls near the end, so that more rows can be loaded. */
  readonly onEnd: () => void;
}

/** The number of rows rendered above and below the viewport. */
const SPARE = 12;
const NEAR_END = 200;

/** A virtualized list of fixed-height rows, navigable with the arrow keys. */
export function RowList({ label, contents, count, row, onEnd }: RowListProps) {
  const frame = useRef<HTMLDivElement>(null);
  const measure = useRef<HTMLLIElement>(null);
  const [view, setView] = useState({ top: 0, height: 600, row: 34 });
  const [chosen, setActive] = useState(0);
  // The list may have become shorter since the row was chosen.
  const active = Math.max(0, Math.min(chosen, count - 1));
  const isMoving = useRef(false);

  const look = (): void => {
    const { scrollTop: top = 0, clientHeight: height = 0 } = frame.current ?? {};
    setView({ top, height, row: measure.current?.offsetHeight ?? 34 });
  };
  useLayoutEffect(() => {
    const observer = new ResizeObserver(look);
    if (frame.current !== null) observer.observe(frame.current);
    return () => observer.disconnect();
  }, []);

  const hadFocus = frame.current?.contains(document.activeElement) === true;
  useLayoutEffect(() => {
    frame.current?.scrollTo(0, 0);
    setActive(0);
    look();
    // Wait until the first row is rendered.
    if (hadFocus)
      requestAnimationFrame(() => frame.current?.querySelector<HTMLElement>('[data-at="0"]')?.focus());
  }, [contents]);

  const first = Math.max(0, Math.floor(view.top / view.row) - SPARE);
  const end = Math.min(count, Math.ceil((view.top + view.height) / view.row) + SPARE);
  useLayoutEffect(() => {
    if (end > count - NEAR_END) onEnd();
  }, [end, count]);
  useLayoutEffect(() => {
    if (!isMoving.current) return;
    isMoving.current = false;
    frame.current?.querySelector<HTMLElement>(`[data-at="${active}"]`)?.focus({ preventScroll: true });
  });

  const move = (event: KeyboardEvent): void => {
    const page = Math.max(1, Math.floor(view.height / view.row) - 1);
    const steps: Readonly<Record<string, number>> = {
      ArrowUp: -1,
      ArrowDown: 1,
      PageUp: -page,
      PageDown: page,
      Home: -Infinity,
      End: Infinity,
    };
    const step = steps[event.key];
    if (step === undefined || frame.current === null) return;
    event.preventDefault();
    const to = Math.max(0, Math.min(active + step, count - 1));
    const { scrollTop, clientHeight } = frame.current;
    frame.current.scrollTop = Math.min(
      Math.max(scrollTop, (to + 1) * view.row - clientHeight),
      to * view.row,
    );
    isMoving.current = true;
    setActive(to);
    look();
  };

  const seen = Array.from({ length: Math.max(0, end - first) }, (_, at) => first + at);
  // Keep the focused row rendered even when it is outside the viewport.
  if (count > 0 && (active < first || active >= end)) seen.push(active);
  return (
    <div class="row-list" ref={frame} onScroll={look} onKeyDown={move}>
      <ul aria-label={label} style={{ height: `${count * view.row}px` }}>
        <li ref={measure} aria-hidden="true" class="row-list-measure" />
        {seen.map((at) => (
          <li
            key={at}
            style={{ top: `${at * view.row}px` }}
            aria-posinset={at + 1}
            aria-setsize={count}
            onFocusIn={() => setActive(at)}
          >
            {row(at, { tabIndex: at === active ? 0 : -1, 'data-at': at })}
          </li>
        ))}
      </ul>
    </div>
  );
}
