export { preferRealNode as warnOfShadowedNode } from "./endpoints.ts";
