import { durationBoundsMs, type Durations } from '../../base/durations.ts';

export const MS_PER_S = 1_000;

type Labels = Readonly<Record<string, string>>;

/**
 * Writes metrics in the Prometheus text format (version 0.0.4). Only label values are escaped: names and help
 * texts are constants.
 */
export class PrometheusText {
  static readonly type = 'text/plain; version=0.0.4; charset=utf-8';
  #text = '';

  get text(): string {
    return this.#text;
  }

  /** Adds a counter: a value that only increases, except at a restart. */
  counter(name: string, help: string, value: number): void {
    this.#head(name, 'counter', help);
    this.#text += `${name} ${value}\n`;
  }

  /** True is 1, and false is 0. */
  gauge(name: string, help: string, value: number | boolean): void {
    this.#head(name, 'gauge', help);
    this.#text += `${name} ${Number(value)}\n`;
  }

  /** Adds a gauge of a duration or a Unix time, in seconds. Null is 0. */
  seconds(name: string, help: string, ms: number | null): void {
    this.gauge(name, help, (ms ?? 0) / MS_PER_S);
  }

  /** Adds a gauge with one sample per value of `label`. */
  gauges(
    name: string,
    help: string,
    label: string,
    values: readonly (readonly [number | string, number])[],
  ): void {
    this.#head(name, 'gauge', help);
    for (const [of, value] of values) this.#text += `${name}{${label}="${escaped(String(of))}"} ${value}\n`;
  }

  /** Adds a gauge that is 1 for each distinct set of labels. */
  flags(name: string, help: string, labels: readonly Labels[]): void {
    this.#head(name, 'gauge', help);
    for (const text of new Set(labels.map(labelText))) this.#text += `${name}${text} 1\n`;
  }

  /** Adds a counter with one sample per set of labels. */
  counters(name: string, help: string, values: readonly (readonly [labels: Labels, value: number])[]): void {
    this.#head(name, 'counter', help);
    for (const [labels, value] of values) this.#text += `${name}${labelText(labels)} ${value}\n`;
  }

  /** Adds a histogram of durations, in seconds. */
  histogram(name: string, help: string, durations: Durations): void {
    this.histograms(name, help, [[{}, durations]]);
  }

  /** Adds a histogram with one series per set of labels. */
  histograms(name: string, help: string, values: readonly (readonly [Labels, Durations])[]): void {
    this.#head(name, 'histogram', help);
    for (const [labels, durations] of values) this.#buckets(name, labels, durations);
  }

  #buckets(name: string, labels: Labels, { counts, sumMs }: Durations): void {
    let count = 0;
    for (const [at, more] of counts.entries()) {
      count += more;
      const boundMs = durationBoundsMs[at];
      const bound = boundMs === undefined ? '+Inf' : boundMs / MS_PER_S;
      this.#text += `${name}_bucket${labelText({ ...labels, le: String(bound) })} ${count}\n`;
    }
    this.#text += `${name}_sum${labelText(labels)} ${sumMs / MS_PER_S}\n${name}_count${labelText(labels)} ${count}\n`;
  }

  #head(name: string, type: string, help: string): void {
    this.#text += `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n`;
  }
}

function labelText(labels: Labels): string {
  const pairs = Object.entries(labels).map(([label, of]) => `${label}="${escaped(of)}"`);
  return pairs.length === 0 ? '' : `{${pairs.join()}}`;
}

const escaped = (text: string): string =>
  text.replaceAll('\\', '\\\\').replaceAll('"', '\\"').replaceAll('\n', '\\n');
