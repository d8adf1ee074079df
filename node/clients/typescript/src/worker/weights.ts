/** Shares a worker's slots by weight among the queues that have tasks. */
export class QueueWeights {
  /** `share` is the number of tasks claimed from a queue, divided by its weight. */
  readonly #queues: { name: string; weight: number; share: number }[];

  constructor(queues: Iterable<{ name: string; weight: number }>) {
    this.#queues = Array.from(queues, ({ name, weight }) => ({ name, weight, share: 0 }));
  }

  /** Returns the queues in claim order. The store serves the first one that has tasks. */
  order(): string[] {
    return this.#queues.toSorted((a, b) => a.share - b.share).map(({ name }) => name);
  }

  /** Records the queue of each task of a claim. */
  record(names: readonly string[]): void {
    const taken = new Map<string, number>();
    for (const name of names) taken.set(name, (taken.get(name) ?? 0) + 1);
    // Queues earlier in the order were empty. They must not build up credit while idle.
    const level = Math.max(...this.#queues.filter(({ name }) => taken.has(name)).map(({ share }) => share));
    for (const queue of this.#queues) {
      queue.share = Math.max(queue.share, level) + (taken.get(queue.name) ?? 0) / queue.weight;
    }
  }
}
