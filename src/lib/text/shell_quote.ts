/** Shell quoting for printed commands that contain a path or a key, so that they can be pasted. */
import { exactBytes } from "./exact_text.ts";
import { hasInvisible, lacksSeparator } from "./key_text.ts";

/** `windows` stands for both PowerShell and cmd.exe, because a program cannot tell which of them has started it. */
export type Shell = "posix" | "windows";

/** The shell of this process's user. Git Bash sets MSYSTEM, and a browser has no `process`. */
export const localShell: Shell =
  typeof process !== "undefined" && process.platform === "win32" && process.env["MSYSTEM"] === undefined
    ? "windows"
    : "posix";

/** Selects the wording of a hint for {@link localShell}. */
export function forShell<T>(choices: Readonly<Record<Shell, T>>): T {
  return choices[localShell];
}

/** Joins two suggested commands. Windows PowerShell has no `&&`, and cmd.exe has no `;`. */
export const andThen = forShell({ posix: " && ", windows: ", then " });

/** Windows PowerShell drops an empty argument. */
export const emptyPrefix = forShell({ posix: "--prefix ''", windows: "--prefix=" });

/** The command that removes a variable from the environment. */
export function unsetCommand(name: string): string {
  return forShell({ posix: `unset ${name}`, windows: `Remove-Item Env:${name} (in cmd.exe: set "${name}=")` });
}

/** The command that sets the variables that `command`, a form of `proa demo env`, prints. */
export function loadVariablesCommand(command: string): string {
  return forShell({ posix: `eval "$(${command})"`, windows: `${command} --shell powershell | Invoke-Expression` });
}

/** Other users of a POSIX host can read the arguments of a process, but not its environment. On Windows they read neither. */
export function joinCommand(token: string, [host, ...flags]: readonly [string, ...string[]]): string {
  const start = `proa node start --join ${quoteLine([host, ...flags])}`;
  return forShell({ posix: `PROA_JOIN_TOKEN=${token} ${start}`, windows: `${start} --token ${token}` });
}

/** The line that the shell splits into `words`. */
export function quoteLine(words: readonly string[], shell: Shell = localShell): string {
  return words.map(shell === "posix" ? quoteForPosix : quoteForWindows).join(" ");
}

/** Quotes a word for {@link localShell}. A word without special characters is returned unchanged. */
export function quoteWord(word: string): string {
  return quoteLine([word]);
}

/** Like {@link quoteWord}, but also quotes a plain word, for an example that the user may extend. */
export function quoteAlways(word: string): string {
  const [quoted, mark] = [quoteWord(word), forShell({ posix: "'", windows: '"' })];
  return quoted === word ? mark + word + mark : quoted;
}

/** An option with its value. A separate value that begins with a dash could be read as another option. */
export function optionWords(name: string, value: string): readonly string[] {
  return value.startsWith("-") ? [`--${name}=${value}`] : [`--${name}`, value];
}

/** The flag without which a suggested delete, revert or grant would refuse this prefix. Null stands for one that is not UTF-8. */
export function prefixFlags(prefix: string | null): readonly string[] {
  if (prefix === "") return ["--allow-empty-prefix"];
  return prefix !== null && lacksSeparator(prefix) ? ["--allow-unseparated-prefix"] : [];
}

/** The words after the name of a command. If an operand would be read as an option, the operands follow `--`. */
export function operandWords(operands: readonly string[], options: readonly string[] = []): readonly string[] {
  return operands.some((word) => /^-./s.test(word)) ? [...options, "--", ...operands] : [...operands, ...options];
}

/**
 * Quotes a word for a POSIX shell or fish, with its control characters as they are. zsh expands `=name`. fish expands
 * `%self`, and reads a backslash before a quote or a backslash as an escape, even in single quotes.
 */
export function quoteLiterally(word: string): string {
  if (/^(?!=.|%self)[\w@%+=:,./-]+$/.test(word)) return word;
  return `'${word.replace(/'|\\(?=['\\]|$)/g, "'\\$&'")}'`;
}

/** Invisible characters do not survive a copy from a terminal. dash and fish lack `$'…'`, but `$(…)` drops a final newline. */
function quoteForPosix(word: string): string {
  if (!hasInvisible(word)) return quoteLiterally(word);
  const escaped = Array.from(exactBytes(word), (byte) => {
    const character = String.fromCharCode(byte);
    return /[\w@+=:,./]/.test(character) ? character : `\\${byte.toString(8).padStart(3, "0")}`;
  }).join("");
  return word.endsWith("\n") ? `$'${escaped}'` : `"$(printf '${escaped}')"`;
}

/**
 * Both shells read double quotes alike, except for `$`, a backtick, curly quotes and `%NAME%`. PowerShell decides in
 * these cases, since it would otherwise run the text. Backslashes before a quote are doubled for the program's parser.
 */
function quoteForWindows(word: string): string {
  if (/^[\w+=:./\\-]+$/.test(word)) return word;
  return `"${word.replace(/[$`“”„]/g, "`$&").replace(/(\\*)("|$)/g, "$1$1$2$2")}"`;
}
