/**
 * Finds out why the `credential_process` of an AWS profile failed. The AWS SDK continues with other sources, and then only
 * reports that it has found no credentials. The cause appears nowhere but in its debug log.
 */

/** The failure that one line of that log reports; null for any other line. */
export function credentialProgramFailure(line: unknown): string | null {
  const [, text = ""] = /^@smithy\/property-provider \S+ (.*)$/s.exec(typeof line === "string" ? line : "") ?? [];
  // The first line repeats the command, whose arguments may be secret. The program's stderr follows.
  const [isExit, stderr = ""] = /^Command failed: [^\n]*\n?(.*)$/s.exec(text) ?? [];
  if (isExit !== undefined) return stderr.trim() === "" ? "failed without a message" : `failed: ${stderr.trim()}`;
  return /^Profile .* credential_process ((?:returned|did not return) .*)\.$/.exec(text)?.[1] ?? null;
}
