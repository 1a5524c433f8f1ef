/** The former place of src/lib/key_text.ts, for the files that still import it from here. */
export * from "../../lib/key_text.ts";
