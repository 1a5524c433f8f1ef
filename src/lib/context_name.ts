/** The names of contexts. */

export const contextNameRule = "a name of letters, digits and _ . @ : -";

export function isContextName(name: string): boolean {
  return /^\w[\w.@:-]{0,252}$/.test(name);
}
