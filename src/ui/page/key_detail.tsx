/** One key: its value, its lease and its history. A delete is a compare-and-set unless that is switched off. */
import { isLargeValue } from "../../wire/limits.ts";
import * as api from "./api.ts";
import { signal } from "@preact/signals";
import type { JSX } from "preact";
import { useEffect } from "preact/hooks";
import { type Bytes, hexDump, fromUint8Array, toUint8Array, displayText, valueOf } from "./bytes.ts";
import { KeyForm, writeErrorText } from "./key_form.tsx";
import { history, isConditional, loadHistory, mode, readError, writeError } from "./key_selection.ts";
import { leaseExpiries, refresh, rows } from "./key_state.ts";
import { pastTime, selectedKey } from "./location.ts";
import type { Version } from "./shapes.ts";
import { duration, integer, moment } from "./texts.ts";
import { sizeText } from "../../lib/size.ts";
import { lockApiOf } from "../../client/leases/lock_entries.ts";
import { utf8Text } from "../../lib/key_text.ts";
import { ErrorNotice } from "./form.tsx";

/** The maximum number of bytes shown of a value. */
const shownBytesMax = 16 * 1024;

/** The version at the start of an edit, so that a concurrent change is not silently overwritten. */
const edited = signal<Version | null>(null);
/** The deleted version that could not be restored because its lease has ended. */
const orphaned = signal<Version | null>(null);

export function KeyDetail({ hasLeader }: { readonly hasLeader: boolean }): JSX.Element {
  const key = selectedKey.value;
  // The key can change while its folder is closed, so every listing reloads it.
  useEffect(() => {
    if (key !== null) void loadHistory(key);
  }, [key, rows.value]);
  if (mode.value === "put") {
    return (
      <div class="one">
        <h3>Put a key</h3>
        <KeyForm />
      </div>
    );
  }
  if (key === null) return <div class="one dim small">Select a key to see its value and history.</div>;
  const isPast = pastTime.value !== null;
  const newest = history.value?.key === key ? history.value.versions[0] : undefined;
  return (
    <div class="one">
      <h3 class="mono">{displayText(key)}</h3>
      {!hasLeader && !isPast && <p class="small warning">Writes are disabled until a leader is elected.</p>}
      {readError.value !== null && <p class="small error">{readError.value}</p>}
      {newest === undefined ? (
        <p class="dim small">
          {history.value?.key === key
            ? `The key ${isPast ? "did" : "does"} not exist.`
            : readError.value === null && "Loading…"}
        </p>
      ) : isPast ? (
        <PastVersion version={newest} />
      ) : (
        <CurrentVersion name={key} version={newest} hasLeader={hasLeader} />
      )}
      <History name={key} />
    </div>
  );
}

function PastVersion({ version }: { readonly version: Version }): JSX.Element {
  if (version.deleted === true) return <p class="dim">Deleted at revision {integer(version.mod_revision)}.</p>;
  return <Details version={version} />;
}

function Details({ version }: { readonly version: Version }): JSX.Element {
  return (
    <>
      <Value version={version} />
      <dl class="meta">
        <dt>Revision</dt>
        <dd>
          {integer(version.mod_revision)}, version {integer(version.version)}, created at{" "}
          {integer(version.create_revision)}
        </dd>
        <dt>Written</dt>
        <dd>{timeOf(version) || "not recorded"}</dd>
        <dt>Lease</dt>
        <dd>{leaseText(version.lease ?? 0)}</dd>
      </dl>
    </>
  );
}

function CurrentVersion({
  name,
  version,
  hasLeader,
}: {
  readonly name: Bytes;
  readonly version: Version;
  readonly hasLeader: boolean;
}): JSX.Element {
  const editedVersion = mode.value === "edit" ? edited.value : null;
  const guard = (
    <label class="small row">
      <input
        type="checkbox"
        checked={isConditional.value}
        onChange={() => {
          isConditional.value = !isConditional.value;
        }}
      />
      only if still at revision {integer((editedVersion ?? version).mod_revision)}
    </label>
  );
  if (editedVersion !== null) return <KeyForm edited={{ key: name, version: editedVersion }} guard={guard} />;
  if (version.deleted === true) return <DeletedVersion name={name} revision={version.mod_revision} />;
  const remove = async (): Promise<void> => {
    const response = await api.deleteKey(name, isConditional.value ? version.mod_revision : undefined);
    writeError.value = response.ok ? null : writeErrorText(response);
    await refresh();
  };
  return (
    <>
      <Details version={version} />
      <div class="row">
        <button
          type="button"
          disabled={!hasLeader}
          onClick={() => {
            writeError.value = null;
            edited.value = version;
            mode.value = "edit";
          }}
        >
          Edit
        </button>
        <button type="button" disabled={!hasLeader} onClick={() => void remove()}>
          Delete
        </button>
        {guard}
      </div>
      <ErrorNotice text={writeError.value} />
    </>
  );
}

/** Offers to write the previous version again, unless the key has been created since. */
function DeletedVersion({ name, revision }: { readonly name: Bytes; readonly revision: number }): JSX.Element {
  const previous = history.value?.versions[1];
  const isOrphaned = orphaned.value === previous;
  const restore = async (version: Version): Promise<void> => {
    const lease = isOrphaned ? 0 : (version.lease ?? 0);
    const body = valueOf(version);
    const query = { lease: lease || null, large: isLargeValue(body) || null };
    const response = await api.putKey(name, { query, body, expected: null });
    if (!response.ok && response.code === "LEASE_NOT_FOUND") orphaned.value = version;
    else writeError.value = response.ok ? null : writeErrorText(response);
    await refresh();
  };
  return (
    <>
      <p class="dim">Deleted at revision {integer(revision)}.</p>
      {isOrphaned && <p class="small warning">The key's lease has ended. Without a lease, the key will not expire.</p>}
      <div class="row">
        {previous === undefined ? (
          <span class="dim small">The previous value has been compacted.</span>
        ) : lockApiOf({ key: toUint8Array(name), lease: previous.lease ?? 0 }) !== null ? (
          <span class="dim small">The key belonged to a lock, and cannot be restored.</span>
        ) : (
          <button type="button" class="main" onClick={() => void restore(previous)}>
            {isOrphaned ? "Restore without a lease" : "Undo delete"}
          </button>
        )}
      </div>
      <ErrorNotice text={writeError.value} />
    </>
  );
}

function Value({ version }: { readonly version: Version }): JSX.Element {
  const value = valueOf(version);
  const shown = value.subarray(0, shownBytesMax);
  const isText = utf8Text(value) !== null;
  // Truncation may split a character, so this decoder is lenient.
  const text = isText ? new TextDecoder().decode(shown) : hexDump(shown);
  const save = (): void => {
    const link = document.createElement("a");
    link.href = URL.createObjectURL(new Blob([value]));
    link.download = "value";
    link.click();
    URL.revokeObjectURL(link.href);
  };
  return (
    <>
      <pre tabIndex={0} aria-label="Value" class={isText ? "" : "hex"}>
        {text}
      </pre>
      {(!isText || value.length > shownBytesMax) && (
        <p class="small dim row">
          {sizeText(value.length)}
          {isText ? "" : ", binary"}
          {value.length > shownBytesMax ? `; the first ${sizeText(shownBytesMax)} are shown` : ""}
          <button type="button" class="chip" onClick={save}>
            Download
          </button>
        </p>
      )}
    </>
  );
}

function leaseText(lease: number): string {
  if (lease === 0) return "none";
  const end = leaseExpiries.value.get(lease);
  if (end === undefined || end <= Date.now()) return `lease ${lease}`;
  return `expires in ${duration(Math.max(0, Math.ceil((end - Date.now()) / 1000) * 1000))} unless renewed`;
}

function History({ name }: { readonly name: Bytes }): JSX.Element | null {
  const known = history.value;
  if (known?.key !== name) return null;
  return (
    <div>
      <h3>History</h3>
      <ol class="history small">
        {known.versions.map((version) => (
          <li key={version.mod_revision}>
            <span class="num">{integer(version.mod_revision)}</span>
            <span class="dim">{timeOf(version)}</span>
            <span class={version.deleted === true ? "dim" : "mono"}>
              {version.deleted === true ? "deleted" : displayText(fromUint8Array(valueOf(version).subarray(0, 200)))}
            </span>
          </li>
        ))}
      </ol>
      {known.more && (
        <button type="button" class="chip" onClick={() => void loadHistory(name, known.versions.at(-1)?.mod_revision)}>
          Show older
        </button>
      )}
    </div>
  );
}

function timeOf({ time }: Version): string {
  return typeof time === "string" ? moment(Date.parse(time)) : "";
}
