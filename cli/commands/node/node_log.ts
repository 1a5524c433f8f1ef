/** The log of a running node. Its level and format can change while the node runs. */
import { jsonLogger, lineLogger, type LogFields, type Logger, type LogLevel } from "../../../src/lib/logger.ts";
import type { NodeValues } from "../../../src/server/node_settings.ts";

/** `id` is null until a joining node has received its id. */
type LogSettings = Pick<NodeValues, "logLevel" | "logFormat"> & {
  readonly id: number | null;
  readonly etcd?: { readonly logsJsonByDefault: boolean } | undefined;
};

export class NodeLog implements Logger {
  private target: Logger;

  constructor(
    private settings: LogSettings,
    private readonly write: (line: string, level: LogLevel) => void,
  ) {
    this.target = this.newTarget();
  }

  get wantsDebug(): boolean {
    return this.settings.logLevel === "debug";
  }

  log(level: LogLevel, event: string, fields?: LogFields): void {
    this.target.log(level, event, fields);
  }

  configure(change: Partial<LogSettings>): void {
    this.settings = { ...this.settings, ...change };
    this.target = this.newTarget();
  }

  private newTarget(): Logger {
    const { logLevel, logFormat, id, etcd } = this.settings;
    const lines = { minLevel: logLevel, timestamp: () => new Date().toISOString(), write: this.write };
    if (logFormat !== "json" && etcd?.logsJsonByDefault !== true) return lineLogger(lines);
    return jsonLogger({
      ...lines,
      always: { node: id },
      head: (time, level, message) => ({
        ...(etcd && { level, ts: time, caller: "proa", msg: message }), // the fields of etcd's logger
        ...(logFormat === "json" && { time, level, message }),
      }),
    });
  }
}
