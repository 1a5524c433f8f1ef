/** The rotation of the CA that messages suggest. Without an overlap, it would lock out every application at once. */
import { hintText, proa, type SuggestedCommand } from "./errors.ts";
import { forCluster } from "./connected_command.ts";

export interface RotationFlags {
  /** A duration, or null to continue a rotation that the operator has started without an overlap. Default: a day. */
  readonly overlap?: string | null;
  readonly force?: boolean;
}

export function rotationCommand({ overlap = "24h", force = false }: RotationFlags = {}): SuggestedCommand {
  return proa`cert rotate ${overlap === null ? [] : ["--overlap", overlap]} ${force ? ["--force"] : []}`;
}

/** The same for the log or the error of a node, which has no connection flags. */
export function rotationLine(clusterId: string): string {
  return hintText(forCluster(rotationCommand(), clusterId));
}
