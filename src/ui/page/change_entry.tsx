/** One revision in the Changes view: its time, author and keys. Values are read only when the user opens a diff. */
import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import * as api from "./api.ts";
import { displayText, displayName } from "./bytes.ts";
import { type Entry, type KeyChange, keyChangeOf, type Scope } from "./change_feed.ts";
import { differencesIn, eventsIn } from "./change_reads.ts";
import { useHold } from "./change_state.ts";
import { CommandLine } from "./command_line.tsx";
import { ErrorNotice } from "./form.tsx";
import { revisionCommand } from "./key_commands.ts";
import { Link } from "./link.tsx";
import { RevertPanel } from "./revert_panel.tsx";
import { planRevert, type Revert } from "./revert_state.ts";
import { integer, moment, plural } from "./texts.ts";
import { valueDiff, type ValueDiff } from "./value_diff.ts";

interface EntryProps {
  readonly entry: Entry;
  readonly scope: Scope;
  /** The revert of this revision, if it is open. */
  readonly revert: Revert | null;
  readonly canRevert: boolean;
}

/** The author of the deletes at the end of a lease. No user's name has a colon. */
const leaseExpiry = "lease:expiry";

/** How many keys a click adds. */
const keysStep = 200;

export function ChangeEntry({ entry, scope, revert, canRevert }: EntryProps): JSX.Element {
  const { revision, time, author, keyCount, continues } = entry;
  return (
    <li class="revision-entry" data-revision={revision}>
      <div class="about">
        <h3>Revision {integer(revision)}</h3>
        <p class="small">
          <span class="dim">
            {time === null ? "time unknown" : <time dateTime={time}>{moment(Date.parse(time))}</time>}
          </span>{" "}
          {author === null ? (
            <span class="dim">no author recorded</span>
          ) : (
            <Link to={{ author }}>
              {author === leaseExpiry ? "a lease expired" : <bdi>by {displayName(author)}</bdi>}
            </Link>
          )}
        </p>
        {(keyCount > 1 || continues) && (
          <p class="small dim">
            {continues && "at least "}
            {plural(keyCount, "key")}
          </p>
        )}
      </div>
      <Keys entry={entry} scope={scope} />
      <button
        type="button"
        class="chip"
        aria-label={`Revert revision ${revision}…`}
        disabled={!canRevert}
        onClick={() => void planRevert({ scope, revision })}
      >
        Revert…
      </button>
      {revert !== null && <RevertPanel revert={revert} />}
    </li>
  );
}

function Keys({ entry, scope }: { readonly entry: Entry; readonly scope: Scope }): JSX.Element {
  const [{ keys, hasMore }, setListed] = useState({
    keys: entry.keys,
    hasMore: entry.continues || entry.keyCount > entry.keys.length,
  });
  const [error, setError] = useState<string | null>(null);
  const showMore = async (): Promise<void> => {
    const count = keys.length + keysStep;
    const found: KeyChange[] = [];
    for await (const events of eventsIn(scope, entry.revision)) {
      for (const event of events.slice(0, count + 1 - found.length)) found.push(keyChangeOf(event));
      if (found.length > count) break;
    }
    setListed({ keys: found.slice(0, count), hasMore: found.length > count });
    setError(null);
  };
  return (
    <ul class="touched">
      {keys.map((change) => (
        <KeyRow key={change.key} change={change} scope={scope} revision={entry.revision} />
      ))}
      {hasMore && (
        <li class="rest">
          <button
            type="button"
            class="chip"
            onClick={() => void showMore().catch((cause: unknown) => setError(api.asRequestError(cause).message))}
          >
            Show more keys
          </button>
          <ErrorNotice text={error} />
        </li>
      )}
    </ul>
  );
}

function KeyRow({
  change: { key, type },
  scope,
  revision,
}: {
  readonly change: KeyChange;
  readonly scope: Scope;
  readonly revision: number;
}): JSX.Element {
  const [isOpen, setOpen] = useState(false);
  return (
    <li>
      <span class="verb">{type}</span>
      <span>
        <Link to={{ view: "keys", key }}>
          <bdi class="mono literal">{displayText(key)}</bdi>
        </Link>{" "}
        <button
          type="button"
          class="chip quiet"
          aria-label={`${isOpen ? "Hide" : "Show"} diff of ${displayText(key)}`}
          aria-expanded={isOpen}
          onClick={() => setOpen(!isOpen)}
        >
          {isOpen ? "Hide diff" : "Show diff"}
        </button>
      </span>
      {isOpen && <Diff scope={{ ...scope, key }} revision={revision} />}
    </li>
  );
}

const lineClasses: Readonly<Record<string, string>> = { "+": "plus", "-": "minus", " ": "" };

function Diff({ scope, revision }: { readonly scope: Scope; readonly revision: number }): JSX.Element {
  const [diff, setDiff] = useState<ValueDiff | string | null>(null);
  useHold();
  useEffect(() => {
    void readDiff(scope, revision)
      .catch((error: unknown) => api.asRequestError(error).message)
      .then(setDiff);
  }, []);
  if (diff === null) return <p class="rest dim small">Loading…</p>;
  return (
    <div class="rest">
      {typeof diff === "string" ? (
        <ErrorNotice text={diff} />
      ) : (
        <>
          <pre class="diff" tabIndex={0} role="group" aria-label="Diff">
            {diff.lines.map((line, index) => (
              <span key={index} class={lineClasses[line.charAt(0)] ?? "dim"}>
                {line}
                {"\n"}
              </span>
            ))}
          </pre>
          {diff.isShortened && (
            <p class="small dim">
              This diff is shortened. To see all of it:{" "}
              <CommandLine command={revisionCommand("diff", scope, revision)} />
            </p>
          )}
        </>
      )}
    </div>
  );
}

/** The diff of the one key of `scope`, or why there is none. */
async function readDiff(scope: Scope, revision: number): Promise<ValueDiff | string> {
  for await (const [change] of differencesIn(scope, revision, "stale"))
    if (change !== undefined) return valueDiff(change.before, change.after);
  return "The connected node does not have this revision yet.";
}
