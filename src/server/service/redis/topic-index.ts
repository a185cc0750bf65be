/** Subscribers by topic. Most topics have only one, and a set for each would double their memory. */
export class TopicIndex<T extends object> {
  readonly #byTopic = new Map<string, T | Set<T>>();

  get size(): number {
    return this.#byTopic.size;
  }

  topics(): Iterable<string> {
    return this.#byTopic.keys();
  }

  has(topic: string): boolean {
    return this.#byTopic.has(topic);
  }

  get(topic: string): Iterable<T> {
    const found = this.#byTopic.get(topic);
    return found === undefined ? [] : found instanceof Set ? found : [found];
  }

  add(topic: string, subscriber: T): void {
    const found = this.#byTopic.get(topic);
    if (found instanceof Set) found.add(subscriber);
    else this.#byTopic.set(topic, found === undefined ? subscriber : new Set([found, subscriber]));
  }

  delete(topic: string, subscriber: T): void {
    const found = this.#byTopic.get(topic);
    if (found instanceof Set ? found.delete(subscriber) && found.size === 0 : found === subscriber)
      this.#byTopic.delete(topic);
  }
}
