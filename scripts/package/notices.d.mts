/** A work that a product contains. */
export interface Component {
  readonly name: string;
  readonly license: string;
  /** Printed before the texts. */
  readonly note?: string | undefined;
  readonly texts: readonly string[];
}

export function licenseText(name: string): string;
export function thirdPartyNotices(product: string, files: readonly string[], others?: readonly Component[]): string;
