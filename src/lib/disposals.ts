/** Cleanup actions, run in reverse order. Equivalent to `AsyncDisposableStack`, which Node.js 22 lacks. */
export class Disposals implements AsyncDisposable {
  private actions: (() => void | Promise<void>)[] = [];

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

  [Symbol.asyncDispose](): Promise<void> {
    return this.disposeAsync();
  }
}
