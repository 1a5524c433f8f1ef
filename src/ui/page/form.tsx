/** What the forms of the page have in common. */
import type { JSX, TargetedSubmitEvent } from "preact";

/** An `onSubmit` handler that passes the fields to `send`, instead of loading another page. */
export function submitTo(send: (form: FormData) => unknown): (event: TargetedSubmitEvent<HTMLFormElement>) => void {
  return (event) => {
    event.preventDefault();
    void send(new FormData(event.currentTarget));
  };
}

/** The text of a field; empty if the form has no such field. */
export function fieldOf(form: FormData, name: string): string {
  const value = form.get(name);
  return typeof value === "string" ? value : "";
}

export function ErrorNotice({ text }: { readonly text: string | null }): JSX.Element | null {
  return text === null ? null : (
    <p class="small error" role="alert">
      {text}
    </p>
  );
}
