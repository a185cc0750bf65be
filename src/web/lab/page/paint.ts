import type { MessageKind, ServerState } from '../changes.ts';
import { laneOf, type Lane, type Layout, type Position } from './layout.ts';
import type { Palette } from './palette.ts';
import type { Link, Message, Recording } from './recording.ts';

/** Paints the parts of the stage that change every frame: links, messages and election timers. */
export interface Picture {
  readonly context: CanvasRenderingContext2D;
  readonly layout: Layout;
  readonly palette: Palette;
  readonly recording: Recording;
  readonly ms: number;
  /** True for reduced motion: messages are drawn at the midpoint of their path. */
  readonly isStill: boolean;
}

/** The fraction of its path at which a lost message stops. */
const LOST_AT = 0.5;
const FULL = 2 * Math.PI;
/** A link is marked as slow if its extra delay exceeds this. */
const SLOW_MS = 15;

export function paint(picture: Picture): void {
  const { context, layout, recording, ms } = picture;
  context.clearRect(0, 0, layout.width, layout.height);
  const ids = [...layout.positions.keys()];
  for (const a of ids) for (const b of ids) if (a < b) paintLink(picture, a, b);
  for (const message of recording.messages(ms)) paintMessage(picture, message);
  for (const id of ids) paintElectionTimer(picture, id);
}

/** Draws a single line if both directions are in the same state, and two lines otherwise. */
function paintLink(picture: Picture, a: number, b: number): void {
  const { layout, recording, ms } = picture;
  const [there, back] = [recording.link(a, b, ms), recording.link(b, a, ms)];
  if (there.isCut === back.isCut && isSlow(there) === isSlow(back))
    return paintLane(picture, laneOf(layout, a, b, 0), there);
  paintLane(picture, laneOf(layout, a, b), there);
  paintLane(picture, laneOf(layout, b, a), back);
}

const isSlow = ({ slowMs }: Link): boolean => slowMs > SLOW_MS;

function paintLane({ context, palette }: Picture, lane: Lane | null, link: Link): void {
  if (lane === null) return;
  const { isCut } = link;
  context.strokeStyle = isCut ? palette.bad : isSlow(link) ? palette.warn : palette.line;
  context.lineWidth = 1;
  context.setLineDash(isCut ? [1, 5] : isSlow(link) ? [6, 5] : []);
  context.beginPath();
  context.moveTo(lane.fromX, lane.fromY);
  context.lineTo(lane.toX, lane.toY);
  context.stroke();
  context.setLineDash([]);
  if (isCut) paintCross(context, pointOn(lane, LOST_AT), 5, palette.bad);
}

type Point = readonly [x: number, y: number];

const pointOn = ({ fromX, fromY, toX, toY }: Lane, share: number): Point => [
  fromX + (toX - fromX) * share,
  fromY + (toY - fromY) * share,
];

function paintCross(context: CanvasRenderingContext2D, [x, y]: Point, size: number, colour: string): void {
  context.strokeStyle = colour;
  context.lineWidth = 1.75;
  context.beginPath();
  context.moveTo(x - size, y - size);
  context.lineTo(x + size, y + size);
  context.moveTo(x + size, y - size);
  context.lineTo(x - size, y + size);
  context.stroke();
}

function paintMessage(picture: Picture, message: Message): void {
  const { context, layout, recording, ms, isStill } = picture;
  const { from, to, atMs, arrivesMs, kind } = message;
  const lane = laneOf(layout, from, to);
  if (lane === null || kind === 'other') return;
  const flightMs = Math.max(arrivesMs === null ? recording.flightMs : arrivesMs - atMs, 0.001);
  const share = isStill ? LOST_AT : (ms - atMs) / flightMs;
  const isStopped = recording.link(from, to, ms).isCut && share >= LOST_AT;
  if (arrivesMs === null || isStopped) {
    // A lost message travels to the midpoint and fades out.
    context.globalAlpha = Math.max(0, 1 - 2 * Math.max(0, share - LOST_AT));
    paintShape(picture, message, pointOn(lane, Math.min(share, LOST_AT)));
  } else {
    paintShape(picture, message, pointOn(lane, share));
  }
  context.globalAlpha = 1;
}

const sizes: Readonly<Partial<Record<MessageKind, number>>> = {
  heartbeat: 2.5,
  'heartbeat-answer': 1.75,
  'entries-answer': 4,
  read: 5,
  'read-answer': 5,
};

function paintShape({ context, palette, recording }: Picture, message: Message, point: Point): void {
  const [x, y] = point;
  const { kind, term, from } = message;
  const writer = palette.servers[recording.leaderOf(term) ?? -1] ?? palette['ink-quiet'];
  const size = sizes[kind] ?? 6;
  switch (kind) {
    case 'entries':
    case 'snapshot':
    case 'forward':
      context.fillStyle = kind === 'forward' ? (palette.servers[from] ?? '') : writer;
      context.beginPath();
      context.roundRect(x - size, y - size, 2 * size, 2 * size, 2.5);
      return context.fill();
    case 'entries-answer':
      context.strokeStyle = writer;
      context.fillStyle = palette.surface;
      return circle(context, point, size, 2);
    case 'pre-vote-request':
    case 'pre-vote':
      context.strokeStyle = palette['line-strong'];
      context.fillStyle = palette.surface;
      circle(context, point, 7, 1);
      return letter(context, kind === 'pre-vote' ? '✓' : '?', point, palette['ink-quiet']);
    case 'vote-request':
      context.strokeStyle = palette.warn;
      context.fillStyle = palette.surface;
      circle(context, point, 8, 1.5);
      return letter(context, '?', point, palette.warn);
    case 'vote':
      context.strokeStyle = palette.warn;
      context.fillStyle = palette.warn;
      circle(context, point, 8, 1.5);
      return letter(context, '✓', point, palette.surface);
    case 'no-vote':
    case 'refusal':
      return paintCross(context, point, 3.5, palette['ink-quiet']);
    case 'read':
    case 'read-answer':
      context.fillStyle = palette.accent;
      context.beginPath();
      context.moveTo(x, y - size);
      context.lineTo(x + size, y);
      context.lineTo(x, y + size);
      context.lineTo(x - size, y);
      return context.fill();
    default:
      context.fillStyle = palette['ink-quiet'];
      context.beginPath();
      context.arc(x, y, size, 0, FULL);
      context.fill();
  }
}

function circle(context: CanvasRenderingContext2D, [x, y]: Point, radius: number, width: number): void {
  context.lineWidth = width;
  context.beginPath();
  context.arc(x, y, radius, 0, FULL);
  context.fill();
  context.stroke();
}

function letter(context: CanvasRenderingContext2D, text: string, [x, y]: Point, colour: string): void {
  context.fillStyle = colour;
  context.font = '600 11px system-ui, sans-serif';
  context.textAlign = 'center';
  context.textBaseline = 'middle';
  context.fillText(text, x, y + 0.5);
}

/** Draws the election timer as a ring that shrinks until the timer is reset. */
function paintElectionTimer(picture: Picture, id: number): void {
  const { context, layout, palette, recording, ms } = picture;
  const position = layout.positions.get(id);
  const patience = recording.patience(id, ms);
  const state = recording.server(id, ms);
  if (position === undefined || patience === undefined || state?.isUp !== true) return;
  const share = Math.min(1, Math.max(0, (patience.untilMs - ms) / (patience.untilMs - patience.fromMs)));
  context.lineWidth = 3;
  context.lineCap = 'round';
  context.strokeStyle = ringColour(palette, state, share, id);
  context.beginPath();
  context.arc(position.x, position.y, layout.radius + 5, -FULL / 4, -FULL / 4 + FULL * share);
  context.stroke();
  context.lineCap = 'butt';
  if (state.role === 'leader') for (const heard of state.heard) paintHeard(picture, position, heard);
}

/** Draws a dot on the leader's ring, facing a follower that has responded since the last quorum check. */
function paintHeard({ context, layout, palette }: Picture, { x, y }: Position, heard: number): void {
  const other = layout.positions.get(heard);
  if (other === undefined) return;
  const angle = Math.atan2(other.y - y, other.x - x);
  const distance = layout.radius + 5;
  context.fillStyle = palette.servers[heard] ?? palette.ink;
  context.strokeStyle = palette.ground;
  circle(context, [x + Math.cos(angle) * distance, y + Math.sin(angle) * distance], 4, 1.5);
}

function ringColour(palette: Palette, { role }: ServerState, share: number, id: number): string {
  if (role === 'leader') return palette.servers[id] ?? palette.ink;
  return role === 'follower' && share > 0.35 ? palette['line-strong'] : palette.warn;
}
