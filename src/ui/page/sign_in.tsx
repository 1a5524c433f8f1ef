/** The sign-in page: a password form, or instructions if the node requires a client certificate. */
import { signal } from "@preact/signals";
import type { JSX } from "preact";
import { useEffect } from "preact/hooks";
import { failureText, getAuth, secret, signIn } from "./api.ts";
import { CommandLine } from "./command_line.tsx";
import { setSession } from "./session.ts";

const signInError = signal<string | null>(null);
const isBusy = signal(false);

/** Why the node rejects this browser regardless of any password; null if a password is enough. */
const rejection = signal<string | null>(null);

export function SignIn(): JSX.Element {
  useEffect(() => {
    void getAuth().then((response) => {
      rejection.value = !response.ok && response.status === 401 ? response.message : null;
    });
  }, []);
  return rejection.value === null ? <PasswordForm /> : <CertificateSteps reason={rejection.value} />;
}

function CertificateSteps({ reason }: { readonly reason: string }): JSX.Element {
  const isDemo = secret !== null;
  const files = isDemo ? '-in "$PROA_CERT" -inkey "$PROA_CERT_KEY"' : "-in tls/NAME.crt -inkey tls/NAME.key";
  return (
    <div class="panel form sign-in steps">
      <h1>Sign in with a client certificate</h1>
      <p class="dim">{reason}.</p>
      <p>
        1.{" "}
        {isDemo
          ? "Find the demo's certificate (add --dir if you used it):"
          : "Issue a certificate with the cluster's CA (add --ca and --ca-key unless it is in tls/):"}
      </p>
      <CommandLine text={isDemo ? 'eval "$(proa demo env)"' : "proa cert client NAME"} />
      <p>2. Convert it for the browser:</p>
      <CommandLine text={`openssl pkcs12 -export ${files} -out proa.p12`} />
      <p>3. Import proa.p12 in the browser's certificate settings, restart the browser, and open this page again.</p>
      {!isDemo && (
        <p class="small dim row">
          For a demo, open the full address that this command prints: <CommandLine text="proa ui" />
        </p>
      )}
    </div>
  );
}

function PasswordForm(): JSX.Element {
  const send = async (event: SubmitEvent): Promise<void> => {
    event.preventDefault();
    if (!(event.currentTarget instanceof HTMLFormElement)) return;
    const form = new FormData(event.currentTarget);
    const [user, password] = [form.get("user"), form.get("password")];
    if (typeof user !== "string" || typeof password !== "string") return;
    isBusy.value = true;
    const response = await signIn(user, password);
    isBusy.value = false;
    signInError.value = response.ok ? null : failureText(response);
    if (response.ok) setSession({ user: response.value.user, token: response.value.token });
  };
  return (
    <form class="panel form sign-in" onSubmit={(event) => void send(event)}>
      <div>
        <h1>Sign in</h1>
        <p class="dim">This cluster requires authentication.</p>
      </div>
      <label>
        Name
        <input name="user" required autocomplete="username" autofocus />
      </label>
      <label>
        Password
        <input name="password" type="password" required autocomplete="current-password" />
      </label>
      {signInError.value !== null && (
        <p class="small error" role="alert">
          {signInError.value}
        </p>
      )}
      <button class="main" disabled={isBusy.value}>
        Sign in
      </button>
      <p class="small dim row">
        An administrator adds users with <CommandLine text="proa user add NAME" />
      </p>
    </form>
  );
}
