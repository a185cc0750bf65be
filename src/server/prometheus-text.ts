import { durationBoundsMs, type Durations } from '../base/durations.ts';

const MS_PER_S = 1_000;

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

  gauge(name: string, help: string, value: number): void {
    this.#head(name, 'gauge', help);
    this.#text += `${name} ${value}\n`;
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

  /** Adds a counter with one sample per set of labels. */
  counters(
    name: string,
    help: string,
    values: readonly (readonly [labels: Readonly<Record<string, string>>, value: number])[],
  ): void {
    this.#head(name, 'counter', help);
    for (const [labels, value] of values) {
      const names = Object.entries(labels).map(([label, of]) => `${label}="${escaped(of)}"`);
      this.#text += `${name}{${names.join()}} ${value}\n`;
    }
  }

  /** Adds a histogram of durations, in seconds. */
  histogram(name: string, help: string, { counts, sumMs }: Durations): void {
    this.#head(name, 'histogram', help);
    let count = 0;
    for (const [at, more] of counts.entries()) {
      count += more;
      const boundMs = durationBoundsMs[at];
      const bound = boundMs === undefined ? '+Inf' : boundMs / MS_PER_S;
      this.#text += `${name}_bucket{le="${bound}"} ${count}\n`;
    }
    this.#text += `${name}_sum ${sumMs / MS_PER_S}\n${name}_count ${count}\n`;
  }

  #head(name: string, type: string, help: string): void {
    this.#text += `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n`;
  }
}

const escaped = (text: string): string =>
  text.replaceAll('\\', '\\\\').replaceAll('"', '\\"').replaceAll('\n', '\\n');
