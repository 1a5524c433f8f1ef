/**
 * Bun's settings for a process that runs some dozens of seeds. A run spreads its time over thousands of functions, so
 * inlining and the last compiler tier cost more than they gain. It also allocates fast, so freed memory is kept.
 */
export const simulatorEnvironment = {
  BUN_JSC_thresholdForJITAfterWarmUp: "500",
  BUN_JSC_thresholdForOptimizeAfterWarmUp: "1000",
  BUN_JSC_maximumInliningDepth: "1",
  BUN_JSC_useFTLJIT: "0",
  BUN_JSC_numberOfGCMarkers: "1",
  MIMALLOC_ALLOW_THP: "1",
  MIMALLOC_ALLOW_LARGE_OS_PAGES: "1",
  MIMALLOC_PURGE_DELAY: "-1",
};
