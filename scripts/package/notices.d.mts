export function thirdPartyNotices(product: string, files: readonly string[], others?: readonly string[]): string;
