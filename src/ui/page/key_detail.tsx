/** One key: its value, its lease and its history, and the forms to put, edit and delete. An edit is a compare-and-set unless that is switched off. */
import * as api from "./api.ts";
import { signal } from "@preact/signals";
import type { JSX } from "preact";
import { useEffect } from "preact/hooks";
import {
  type Bytes,
  bytesOfText,
  hexDump,
  fromUint8Array,
  displayText,
  textOf,
  toUint8Array,
  valueOf,
} from "./bytes.ts";
import { fetchLeases, leaseExpiries, refresh, rows } from "./key_state.ts";
import type { KeyItem, Version } from "./shapes.ts";
import { space } from "./space.ts";
import { samples } from "./state.ts";
import { bytes as sizeText, clock, duration, integer } from "./texts.ts";
import { withLineEndings } from "./line_endings.ts";

export const selectedKey = signal<{ readonly key: Bytes; readonly item: KeyItem } | null>(null);

/** The maximum number of bytes shown of a value. */
const shownBytesMax = 16 * 1024;
const historyPageSize = 10;

const mode = signal<"view" | "put" | "edit">("view");
/** The version at the start of an edit, so that a concurrent change is not silently overwritten. */
const edited = signal<Version | null>(null);
const history = signal<{ readonly key: Bytes; readonly versions: readonly Version[]; readonly more: boolean } | null>(
  null,
);
/** Whether edits and deletes fail if the key has changed since it was shown. */
const isConditional = signal(true);
const writeError = signal<string | null>(null);
/** Why the last attempt to read the selected key failed. */
const readError = signal<string | null>(null);
/** The deleted version that could not be restored because its lease has ended. */
const orphaned = signal<Version | null>(null);

/** Clears the selected key when the space changes. */
export function deselectKey(): void {
  selectedKey.value = null;
  history.value = null;
  writeError.value = null;
  mode.value = "view";
}

export function startPut(): void {
  mode.value = "put";
  writeError.value = null;
}

export function KeyDetail({ hasLeader }: { readonly hasLeader: boolean }): JSX.Element {
  const selection = selectedKey.value;
  const key = selection?.key ?? null;
  // The key can change while its folder is closed, so every listing reloads it.
  useEffect(() => {
    if (key !== null) void loadHistory(key);
  }, [key, rows.value]);
  useEffect(() => {
    mode.value = "view";
    writeError.value = null;
  }, [selection]);
  if (mode.value === "put") {
    return (
      <div class="one">
        <h3>Put a key</h3>
        <KeyForm />
      </div>
    );
  }
  if (key === null) return <div class="one dim small">Select a key to see its value and history.</div>;
  const newest = history.value?.key === key ? history.value.versions[0] : undefined;
  return (
    <div class="one">
      <h3 class="mono">{displayText(key)}</h3>
      {!hasLeader && <p class="small warning">Writes are disabled until a leader is elected.</p>}
      {readError.value !== null && <p class="small error">{readError.value}</p>}
      {newest === undefined ? (
        <p class="dim small">{history.value?.key === key ? "The key does not exist." : "Loading…"}</p>
      ) : (
        <CurrentVersion name={key} version={newest} hasLeader={hasLeader} />
      )}
      <History name={key} />
    </div>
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
      <Value version={version} />
      <dl class="meta">
        <dt>Revision</dt>
        <dd>
          {integer(version.mod_revision)}, version {integer(version.version)}, created at{" "}
          {integer(version.create_revision)}
        </dd>
        <dt>Lease</dt>
        <dd>{leaseText(version.lease ?? 0)}</dd>
      </dl>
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
      <ErrorNotice />
    </>
  );
}

/** Offers to write the previous version again, unless the key has been created since. */
function DeletedVersion({ name, revision }: { readonly name: Bytes; readonly revision: number }): JSX.Element {
  const previous = history.value?.versions[1];
  const isOrphaned = orphaned.value === previous;
  const restore = async (version: Version): Promise<void> => {
    const lease = isOrphaned ? 0 : (version.lease ?? 0);
    const response = await api.putKey(name, valueOf(version), {
      expected: null,
      leaseChoice: lease === 0 ? null : { lease },
    });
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
        ) : (
          <button type="button" class="main" onClick={() => void restore(previous)}>
            {isOrphaned ? "Restore without a lease" : "Undo delete"}
          </button>
        )}
      </div>
      <ErrorNotice />
    </>
  );
}

function ErrorNotice(): JSX.Element | null {
  return writeError.value === null ? null : (
    <p class="small error" role="alert">
      {writeError.value}
    </p>
  );
}

function writeErrorText(response: api.ApiResponse<unknown> & { readonly ok: false }): string {
  if (response.code === "PRECONDITION_FAILED")
    return "Nothing was changed: another client modified the key. Review the current value and try again.";
  return api.failureText(response);
}

function Value({ version }: { readonly version: Version }): JSX.Element {
  const value = valueOf(version);
  const shown = value.subarray(0, shownBytesMax);
  const isText = textOf(value) !== null;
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
  return `expires in ${duration(Math.max(0, Math.ceil((end - Date.now()) / 1000) * 1000)).replace(".0", "")} unless renewed`;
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
            <span class="dim">{timeOf(version.mod_revision)}</span>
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

/** Revisions have no timestamp. The time is known only for revisions that were created while the page was open. */
function timeOf(revision: number): string {
  const at = samples.findIndex(({ nodes }) => nodes.some(({ status }) => (status?.revision ?? 0) >= revision));
  const sample = samples[at];
  return at < 1 || sample === undefined ? "" : clock(sample.at, { millis: false });
}

async function loadHistory(key: Bytes, below: number | null = null): Promise<void> {
  const { value: asked } = space;
  const isStillSelected = (): boolean => asked === space.value && key === selectedKey.value?.key;
  if (below === null && history.value?.key === key) {
    // A listing omits the values, which may be large.
    const listed = await api.listKeys({ start: key, end: `${key}\0`, limit: 1 });
    if (!isStillSelected()) return;
    if (listed.ok && isShown(listed.value.kvs[0])) {
      readError.value = null;
      return;
    }
  }
  const response = await api.getHistory(key, historyPageSize, below);
  if (!isStillSelected()) return;
  readError.value = response.ok ? null : `The value could not be refreshed. ${response.message}`;
  if (!response.ok) return;
  const newest = response.value.versions[0];
  if ((newest?.lease ?? 0) !== 0) void fetchLeases();
  if (below === null && history.value?.key === key && isShown(newest)) return; // keeps the older pages
  const before = below === null ? [] : (history.value?.versions ?? []);
  history.value = { key, versions: [...before, ...response.value.versions], more: response.value.more };
}

function isShown(version: Version | undefined): boolean {
  return version !== undefined && version.mod_revision === history.value?.versions[0]?.mod_revision;
}

type Encoding = "text" | "base64" | "file";

interface EditTarget {
  readonly key: Bytes;
  readonly version: Version;
}

const selectedEncoding = signal<Encoding | null>(null);

/** Puts a new key, or edits an existing one. */
export function KeyForm({
  edited,
  guard,
}: {
  readonly edited?: EditTarget;
  readonly guard?: JSX.Element;
}): JSX.Element {
  const value = edited === undefined ? new Uint8Array() : valueOf(edited.version);
  const text = textOf(value);
  useEffect(() => {
    selectedEncoding.value = null;
  }, [edited?.key]);
  const encoding = selectedEncoding.value ?? (text === null ? "base64" : "text");
  const lease = edited?.version.lease ?? 0;
  const send = async (event: SubmitEvent): Promise<void> => {
    event.preventDefault();
    const { currentTarget: form } = event;
    if (!(form instanceof HTMLFormElement)) return;
    writeError.value = await put(new FormData(form), { edited, encoding });
  };
  return (
    <form class="form" onSubmit={(event) => void send(event)}>
      {edited === undefined && (
        <label>
          Key
          <input name="key" required autocomplete="off" spellcheck={false} class="mono" placeholder="greeting" />
        </label>
      )}
      <label>
        Value
        {encoding === "file" ? (
          <input type="file" name="file" required />
        ) : (
          <textarea
            name="value"
            rows={3}
            spellcheck={false}
            class="mono"
            defaultValue={encoding === "text" ? (text ?? "") : btoa(fromUint8Array(value))}
            placeholder={edited === undefined ? "hello" : ""}
          />
        )}
      </label>
      <div class="row">
        <label>
          Encoding
          <select
            value={encoding}
            onChange={(event) => {
              selectedEncoding.value = event.currentTarget.value as Encoding; // the options below
            }}
          >
            <option value="text">text</option>
            <option value="base64">base64</option>
            <option value="file">file</option>
          </select>
        </label>
        <label>
          TTL
          <input
            name="ttl"
            size={8}
            autocomplete="off"
            placeholder={lease === 0 ? "none" : "unchanged"}
            title="Time to live, such as 30s, 5m or 12h"
          />
        </label>
      </div>
      <div class="row">
        <button class="main">{edited === undefined ? "Put" : "Save"}</button>
        {selectedKey.value !== null && (
          <button
            type="button"
            onClick={() => {
              mode.value = "view";
            }}
          >
            Cancel
          </button>
        )}
        {guard ?? (
          <label class="small row">
            <input type="checkbox" name="absent" /> only if absent
          </label>
        )}
      </div>
      <ErrorNotice />
    </form>
  );
}

/** Returns an error message, or null on success. */
async function put(
  form: FormData,
  { edited, encoding }: { readonly edited: EditTarget | undefined; readonly encoding: Encoding },
): Promise<string | null> {
  const field = (name: string): string => {
    const found = form.get(name);
    return typeof found === "string" ? found : "";
  };
  const value = await valueIn(form, encoding, (edited && textOf(valueOf(edited.version))) ?? "");
  if (value === null) return "The value is not valid base64";
  const key = edited?.key ?? bytesOfText(field("key"));
  const ttl = field("ttl").trim();
  const lease = edited?.version.lease ?? 0;
  const leaseChoice = ttl !== "" ? { ttl } : lease === 0 ? null : { lease };
  const expected =
    edited === undefined
      ? form.has("absent")
        ? null
        : undefined
      : isConditional.value
        ? edited.version.mod_revision
        : undefined;
  const response = await api.putKey(key, value, { expected, leaseChoice });
  if (!response.ok)
    return edited === undefined && response.code === "PRECONDITION_FAILED"
      ? "Nothing was changed: the key already exists"
      : writeErrorText(response);
  await refresh();
  mode.value = "view";
  selectedKey.value = { key, item: { mod_revision: response.value.revision } };
  await loadHistory(key);
  return null;
}

async function valueIn(form: FormData, encoding: Encoding, original: string): Promise<Uint8Array<ArrayBuffer> | null> {
  const file = form.get("file");
  if (encoding === "file") return file instanceof File ? new Uint8Array(await file.arrayBuffer()) : null;
  const text = form.get("value");
  const typed = typeof text === "string" ? withLineEndings(text, original) : "";
  if (encoding === "text") return toUint8Array(bytesOfText(typed));
  try {
    return toUint8Array(atob(typed.replaceAll(/\s/g, "")));
  } catch {
    return null;
  }
}
