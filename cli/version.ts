/** The version of this build. */
import packageJson from "../package.json" with { type: "json" };

/** Set by the build of the executable, with the revision it was built from. */
declare const PROA_VERSION: string | undefined;

/** The version that commands print and nodes report. */
export const productVersion: string = typeof PROA_VERSION === "string" ? PROA_VERSION : packageJson.version;
