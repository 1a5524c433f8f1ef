/** The dependencies of key views and history views. */
import type { KeyTable, Row, Versions } from "../memory/mod.ts";

export interface ViewPorts {
  /** Key numbers must not be reused until the view is closed. */
  readonly table: KeyTable;
  /** A version in the view must stay readable while it is its key's newest version or the view retains it. */
  readonly versions: Versions;
  /** Called after the view has visited a version that it retained. */
  readonly onVisited: (row: Row) => void;
  /** Called once, with the view. */
  readonly onClose: (view: object) => void;
}
