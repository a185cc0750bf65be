/** Computes the positions of servers on the stage, in CSS pixels. */

export type Side = 'top' | 'right' | 'bottom' | 'left';

export interface Position {
  readonly x: number;
  readonly y: number;
  /** The side for the server's label, away from the links. */
  readonly side: Side;
}

export interface Layout {
  readonly width: number;
  readonly height: number;
  /** The radius of a server's disc. */
  readonly radius: number;
  /** Indexed by server ID. */
  readonly positions: ReadonlyMap<number, Position>;
}

/** Below this width, labels go under the servers because they do not fit beside them. */
const NARROW = 620;

export function layOut(count: number, width: number, height: number): Layout {
  const isNarrow = width < NARROW;
  const radius = isNarrow ? 25 : Math.min(36, Math.max(28, height / 16));
  // Leave space for the labels of the outermost servers.
  const across = isNarrow ? width / 2 - 58 : Math.min(width / 2 - 232, height * 0.62);
  const top = isNarrow ? 40 : 66;
  const bottom = height - (isNarrow ? 96 : 100);
  const angles = Array.from({ length: count }, (_, at) => (at / count) * 2 * Math.PI - Math.PI / 2);
  // With an odd number of servers, no server is at the very bottom of the circle.
  const lowest = Math.max(...angles.map(Math.sin));
  const down = (bottom - top) / (1 + lowest);
  const positions = angles.map((angle, at): [number, Position] => {
    const [x, y] = [Math.cos(angle), Math.sin(angle)];
    const side =
      isNarrow || Math.abs(x) < 0.3 ? (y < 0 && !isNarrow ? 'top' : 'bottom') : x > 0 ? 'right' : 'left';
    return [at, { x: width / 2 + x * across, y: top + (y + 1) * down, side }];
  });
  return { width, height, radius, positions: new Map(positions) };
}

/** The offset of messages from the link, in pixels, which separates the two directions. */
const LANE = 5;

export interface Lane {
  readonly fromX: number;
  readonly fromY: number;
  readonly toX: number;
  readonly toY: number;
}

/** The path between the edges of two servers, offset from the link by `aside` pixels. */
export function laneOf({ positions, radius }: Layout, from: number, to: number, aside = LANE): Lane | null {
  const [a, b] = [positions.get(from), positions.get(to)];
  if (a === undefined || b === undefined) return null;
  const length = Math.hypot(b.x - a.x, b.y - a.y);
  const [dx, dy] = [(b.x - a.x) / length, (b.y - a.y) / length];
  const gap = radius + 7;
  return {
    fromX: a.x + dx * gap - dy * aside,
    fromY: a.y + dy * gap + dx * aside,
    toX: b.x - dx * gap - dy * aside,
    toY: b.y - dy * gap + dx * aside,
  };
}
