import { useSignal, useSignalEffect } from '@preact/signals';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { layOut, type Layout } from './layout.ts';
import { Legend } from './legend.tsx';
import { LinkMenu } from './link-menu.tsx';
import { Links } from './links.tsx';
import { paint } from './paint.ts';
import { paletteOf } from './palette.ts';
import {
  isPreparing,
  isReducedMotion,
  isTakenOver,
  nowMs,
  recording,
  sentence,
  serverCount,
  shown,
} from './player.ts';
import { selected } from './selection.ts';
import { ServerMenu } from './server-menu.tsx';
import { Server } from './server.tsx';

/** The servers and the messages between them. */
export function Stage() {
  const frame = useRef<HTMLDivElement>(null);
  const size = useSignal({ width: 0, height: 0 });
  useLayoutEffect(() => {
    const element = frame.current;
    if (element === null) return;
    const observer = new ResizeObserver(() => {
      size.value = { width: element.clientWidth, height: element.clientHeight };
    });
    observer.observe(element);
    return () => observer.disconnect();
  }, []);
  const { width, height } = size.value;
  const layout = layOut(serverCount.value, width, height);
  const spokenOf = isTakenOver.value ? [] : (sentence.value?.servers ?? []);
  const choice = selected.value;
  return (
    <div class="stage" ref={frame} aria-busy={isPreparing.value} data-narrow={width < 620}>
      {width > 0 && (
        <>
          <Canvas layout={layout} />
          <Links layout={layout} />
          {[...layout.positions].map(([id, position]) => (
            <Server
              key={id}
              id={id}
              position={position}
              radius={layout.radius}
              isSpokenOf={spokenOf.includes(id)}
            />
          ))}
          {choice?.kind === 'server' && <ServerMenu key={choice.id} id={choice.id} layout={layout} />}
          {choice?.kind === 'link' && <LinkMenu {...choice} layout={layout} />}
        </>
      )}
      <Legend />
    </div>
  );
}

/** The canvas, which is repainted whenever something moves. */
function Canvas({ layout }: { readonly layout: Layout }) {
  const element = useRef<HTMLCanvasElement>(null);
  const { width, height } = layout;
  const current = useSignal(layout);
  if (current.peek() !== layout) current.value = layout;
  useSignalEffect(() => {
    const canvas = element.current;
    const context = canvas?.getContext('2d');
    if (canvas === null || context == null) return;
    const scale = devicePixelRatio;
    const at = current.value;
    // Subscribe to `shown`, because new events can arrive for the moment already displayed.
    void shown.value;
    if (canvas.width !== Math.round(at.width * scale) || canvas.height !== Math.round(at.height * scale)) {
      canvas.width = Math.round(at.width * scale);
      canvas.height = Math.round(at.height * scale);
    }
    context.setTransform(scale, 0, 0, scale, 0, 0);
    paint({
      context,
      layout: at,
      palette: paletteOf(canvas),
      recording: recording.value,
      ms: nowMs.value,
      isStill: isReducedMotion.matches,
    });
  });
  return <canvas ref={element} style={{ width: `${width}px`, height: `${height}px` }} aria-hidden="true" />;
}
