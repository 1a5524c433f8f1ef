/** Cleanup actions, run in reverse order. Equivalent to `AsyncDisposableStack`, which Node.js 22 lacks. */
export class Disposals {
  private actions: (() => void | Promise<void>)[] = [];

  /** Stands in for `await using`, which bundlers pass through by default and Node.js 22 cannot parse. */
  static async during<T>(work: (disposals: Disposals) => Promise<T>): Promise<T> {
    const disposals = new Disposals();
    try {
      return await work(disposals);
    } finally {
      await disposals.disposeAsync();
    }
  }

  defer(action: () => void | Promise<void>): void {
    this.actions.push(action);
  }

  /** Moves all actions to a new instance, leaving this one empty. */
  move(): Disposals {
    const moved = new Disposals();
    moved.actions = this.actions;
    this.actions = [];
    return moved;
  }

  /** Runs all actions, even if some fail, and rejects with the first failure. May be called again. */
  async disposeAsync(): Promise<void> {
    const failures: unknown[] = [];
    for (let action = this.actions.pop(); action !== undefined; action = this.actions.pop()) {
      try {
        await action();
      } catch (error) {
        failures.push(error);
      }
    }
    if (failures.length > 0) throw failures[0];
  }
}
