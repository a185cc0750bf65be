import { useSignal, useSignalEffect } from '@preact/signals';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { Button, Badge, colourOfServer, Icon } from '../../ui/index.ts';
import type { ServerState } from '../changes.ts';
import { answerOf } from './answers.ts';
import { layOut, type Layout, type Position } from './layout.ts';
import { Menu } from './menu.tsx';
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
  act,
} from './player.ts';
import type { Request } from './recording.ts';
import { selected } from './selection.ts';
import { ServerMenu } from './server-menu.tsx';
import { roleWords } from './titles.ts';

/** The extra delay on a slow link. */
const SLOW_MS = 60;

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

/** Click targets for the links, wide enough for touch. Keyboard users can cut links from a server's menu. */
function Links({ layout }: { readonly layout: Layout }) {
  const { positions, width, height } = layout;
  const ids = [...positions.keys()];
  const pairs = ids.flatMap((from) => ids.filter((to) => to > from).map((to) => [from, to] as const));
  return (
    <svg class="links" width={width} height={height} aria-hidden="true">
      {pairs.map(([from, to]) => {
        const [a, b] = [positions.get(from), positions.get(to)];
        return (
          <line
            key={`${from}-${to}`}
            x1={a?.x}
            y1={a?.y}
            x2={b?.x}
            y2={b?.y}
            onClick={() => {
              selected.value = { kind: 'link', from, to };
            }}
          >
            <title>{`Link between ${from} and ${to}`}</title>
          </line>
        );
      })}
    </svg>
  );
}

/** The legend for the symbols on the stage. The shapes match those in paint.ts. */
const Legend = () => (
  <ul class="legend" aria-label="Legend">
    <li>
      <svg width="8" height="16" aria-hidden="true">
        <circle cx="4" cy="8" r="2.5" class="is-quiet" />
      </svg>
      heartbeat
    </li>
    <li>
      <svg width="12" height="16" aria-hidden="true">
        <rect x="0" y="2" width="12" height="12" rx="2.5" class="is-entry" />
      </svg>
      log entries, in their leader’s colour
    </li>
    <li>
      <svg width="12" height="16" aria-hidden="true">
        <circle cx="6" cy="8" r="4" class="is-answer" />
      </svg>
      acknowledgement
    </li>
    <li>
      <svg width="16" height="16" aria-hidden="true">
        <circle cx="8" cy="8" r="7" class="is-vote" />
        <text x="8" y="11.5" text-anchor="middle">
          ?
        </text>
      </svg>
      vote
    </li>
    <li>
      <svg width="14" height="16" aria-hidden="true">
        <circle cx="7" cy="8" r="5.5" class="is-ring" />
      </svg>
      election timer
    </li>
  </ul>
);

interface LinkMenuProps {
  readonly from: number;
  readonly to: number;
  readonly layout: Layout;
}

/** The actions for the link between two servers. */
function LinkMenu({ from, to, layout }: LinkMenuProps) {
  const [a, b] = [layout.positions.get(from), layout.positions.get(to)];
  if (a === undefined || b === undefined) return null;
  const directions = [
    [from, to],
    [to, from],
  ] as const;
  const link = (direction: readonly [number, number]) => recording.value.link(...direction, shown.value.ms);
  const isCut = directions.every((direction) => link(direction).isCut);
  const isSlow = directions.some((direction) => link(direction).slowMs > 0);
  return (
    <Menu title={`Link between ${from} and ${to}`} layout={layout} x={(a.x + b.x) / 2} y={(a.y + b.y) / 2}>
      <div class="menu-rows">
        <Button
          aria-pressed={isCut}
          onClick={() => {
            act(
              ...directions.map(
                ([server, other]) => ({ kind: isCut ? 'join' : 'cut', server, other }) as const,
              ),
            );
          }}
        >
          Cut both ways
        </Button>
        <Button
          aria-pressed={isSlow}
          onClick={() => {
            const ms = isSlow ? 0 : SLOW_MS;
            act(...directions.map(([server, other]) => ({ kind: 'slow-link', server, other, ms }) as const));
          }}
        >
          Slow down
        </Button>
        {directions.map((direction) => {
          const [server, other] = direction;
          return (
            <Button
              key={server}
              aria-pressed={link(direction).isCut}
              onClick={() => act({ kind: link(direction).isCut ? 'join' : 'cut', server, other })}
            >
              {`Cut ${server} → ${other}`}
            </Button>
          );
        })}
      </div>
    </Menu>
  );
}

interface ServerProps {
  readonly id: number;
  readonly position: Position;
  readonly radius: number;
  /** True if the current caption refers to this server. */
  readonly isSpokenOf: boolean;
}

/** The number of requests that fit beside a server. */
const REQUESTS_SHOWN = 3;

function Server({ id, position, radius, isSpokenOf }: ServerProps) {
  const ms = shown.value.ms;
  const state = recording.value.server(id, ms);
  if (state === undefined) return null;
  const doing = doingOf(state);
  const requests = recording.value.requests(ms).filter(({ server }) => server === id);
  const isSelected = selected.value?.kind === 'server' && selected.value.id === id;
  const look = state.isUp ? state.role : 'down';
  return (
    <div
      class={`server is-${look} ${isSpokenOf ? 'is-spoken-of' : ''}`}
      data-side={position.side}
      style={{
        transform: `translate(${position.x}px, ${position.y}px)`,
        '--own': colourOfServer(id),
        '--radius': `${radius}px`,
      }}
    >
      <button
        type="button"
        class="server-disc"
        aria-label={`Server ${id}, ${doing}, term ${state.term}`}
        aria-expanded={isSelected}
        onClick={() => {
          selected.value = isSelected ? null : { kind: 'server', id };
        }}
      >
        {id}
      </button>
      <div class="server-words">
        <p>
          <b>{doing}</b> <span class="quiet">term {state.term}</span>
        </p>
        <p class="server-more">
          {state.isUp && state.role === 'candidate' && (
            <Badge tone="warn">
              {votesFor(id, state.term)} of {serverCount.value} votes
            </Badge>
          )}
          {state.isUp && state.keys.map((key) => <code key={key}>{key}</code>)}
          {state.troubles.map((trouble) => (
            <Badge key={trouble} tone="warn">
              {trouble}
            </Badge>
          ))}
        </p>
        <ul>
          {requests.slice(-REQUESTS_SHOWN).map((request) => (
            <Client key={request.id} request={request} ms={ms} />
          ))}
        </ul>
      </div>
    </div>
  );
}

function doingOf(state: ServerState): string {
  if (!state.isUp) return state.refusal === '' ? 'down' : 'cannot start';
  if (state.role !== 'follower') return roleWords[state.role];
  if (state.leaderId !== null) return `follower of ${state.leaderId}`;
  return isElecting(state) ? `voted for ${state.votedFor}` : 'no leader';
}

/** True if the candidate that this server voted for is still campaigning or has only just won. */
function isElecting({ votedFor, term }: ServerState): boolean {
  const candidate = votedFor === null ? undefined : recording.value.server(votedFor, shown.value.ms);
  if (candidate?.isUp !== true || candidate.term !== term) return false;
  const [firstOwn, lastTerm] = candidate.terms.at(-1) ?? [0, 0];
  return candidate.role === 'candidate' || (lastTerm === term && candidate.commitIndex < firstOwn);
}

/** Counts the votes cast for a candidate in a term, including those still in flight. */
function votesFor(candidate: number, term: number): number {
  const ids = Array.from({ length: serverCount.value }, (_, id) => id);
  return ids.filter((id) => {
    const voter = recording.value.server(id, shown.value.ms);
    return voter?.votedFor === candidate && voter.term === term;
  }).length;
}

/** A request that is pending or has just completed. */
function Client({ request, ms }: { readonly request: Request; readonly ms: number }) {
  const answer = answerOf(request, ms);
  return (
    <li class={`client is-${answer?.outcome ?? 'waiting'}`}>
      {answer === null ? <span class="client-dot" /> : <Icon name={answer.icon} size={12} />}
      <span class="quiet">{request.client}</span> {request.text}
    </li>
  );
}
