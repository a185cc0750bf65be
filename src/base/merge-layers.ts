/** A sorted iterator over one layer. A null value is a tombstone, which hides the key in lower layers. */
export type Layer<Value> = Iterator<[key: string, value: Value | null]>;

/**
 * Merges layers, given topmost first, into one sorted scan. If several layers have a key, the topmost wins.
 * Tombstones are yielded too, so that a caller can stop in a long run of them.
 */
export function* mergeLayers<Value>(
  layers: readonly Layer<Value>[],
  reverse: boolean,
): Generator<[key: string, value: Value | null], undefined> {
  try {
    const heads = layers.map(pull);
    for (;;) {
      let next: [string, Value | null] | undefined;
      for (let i = 0; i < heads.length; i++) {
        const head = heads[i];
        if (head === undefined) continue;
        if (next === undefined || (reverse ? head[0] > next[0] : head[0] < next[0])) next = head;
      }
      if (next === undefined) return undefined;
      for (let i = 0; i < heads.length; i++) {
        if (heads[i]?.[0] === next[0]) heads[i] = pull(layers[i] as Layer<Value>);
      }
      yield next;
    }
  } finally {
    for (const layer of layers) layer.return?.();
  }
}

/** Filters out tombstones. */
export function* withoutDeleted<Value>(
  entries: Iterable<[key: string, value: Value | null]>,
): Generator<[key: string, value: Value], undefined> {
  for (const [key, value] of entries) if (value !== null) yield [key, value];
  return undefined;
}

function pull<Value>(layer: Layer<Value>): [string, Value | null] | undefined {
  const step = layer.next();
  return step.done === true ? undefined : step.value;
}
