import type { ComponentChildren } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { Button } from '../../ui/index.ts';
import type { Layout } from './layout.ts';
import { selected } from './selection.ts';

interface MenuProps {
  readonly title: string;
  readonly layout: Layout;
  /** The position of the server or link that the menu belongs to. */
  readonly x: number;
  readonly y: number;
  readonly children: ComponentChildren;
}

const WIDTH = 264;
const MARGIN = 8;

/** A context menu beside a server or link. On phones, it appears at the bottom of the screen. */
export function Menu({ title, layout, x, y, children }: MenuProps) {
  const element = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    const menu = element.current;
    if (menu === null) return;
    const opener = document.activeElement as HTMLElement | null;
    const most = Math.max(MARGIN, layout.height - menu.offsetHeight - MARGIN);
    menu.style.top = `${Math.min(Math.max(y - menu.offsetHeight / 2, MARGIN), most)}px`;
    menu.querySelector<HTMLElement>('.menu-body button')?.focus({ preventScroll: true });
    return () => opener?.focus({ preventScroll: true });
  }, []);
  // Open towards the center, where the menu covers only links and no labels.
  const gap = layout.radius + 16;
  const left = x > layout.width / 2 - 1 ? x - gap - WIDTH : x + gap;
  return (
    <div
      ref={element}
      class="menu"
      role="dialog"
      aria-label={title}
      style={{
        left: `${Math.min(Math.max(left, MARGIN), layout.width - WIDTH - MARGIN)}px`,
        width: `${WIDTH}px`,
      }}
    >
      <div class="menu-head">
        <h2>{title}</h2>
        <Button
          kind="quiet"
          icon="close"
          aria-label="Close"
          onClick={() => {
            selected.value = null;
          }}
        />
      </div>
      <div class="menu-body">{children}</div>
    </div>
  );
}
