/**
 * The tests of the newest release that expect a wrong result or a security hole. Any other difference from that release is
 * a bug in this build. A new release begins with an empty table.
 */

export interface Exception {
  readonly file: string;
  /** The whole title of the test, which must fail unchanged. */
  readonly title: string;
  /** The wrong result or the hole, as the changelog lists it. */
  readonly corrects: string;
  /** Set if the unchanged test fails only sometimes, or leaves work running that would fail the next test. */
  readonly runsOnlyCorrected?: boolean;
  /** The smallest change with which the test passes. `find` occurs exactly once in `path`, by default the test file. */
  readonly edits: readonly { readonly path?: string; readonly find: string; readonly replace: string }[];
  /** The internal modules with which the test reads the files of the new build. They are replaced by the new modules. */
  readonly forwards?: readonly string[] | undefined;
}

export const exceptions: readonly Exception[] = [];
