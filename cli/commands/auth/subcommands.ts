/** Implements `proa auth`. */
import type { Context } from "../../context.ts";
import { proa, ProaError } from "../../../src/lib/errors.ts";
import { adminOf } from "../../client/admin.ts";
import { confirmAtTerminal, failAs } from "../../input/confirmation.ts";
import { requirePrivateOutput } from "../../output/private_output.ts";
import type { RequestOf } from "../index.ts";
import { durationText } from "../../../src/lib/time/duration.ts";
import { signedInUser } from "../../client/contexts.ts";
import { givenCredentials } from "../../../src/client/contexts.ts";

export async function enable(_request: unknown, context: Context): Promise<void> {
  context.output.confirmation(await adminOf(context).setAuth(true), "ok every request needs a user");
}

export async function disable(options: RequestOf<"auth disable">, context: Context): Promise<void> {
  const admin = adminOf(context);
  await confirmAtTerminal(options, context.output, async () => {
    // Like the change, the list of users needs the role root.
    const [{ enabled }] = await Promise.all([admin.auth(), admin.users()]).catch(failAs("disable authentication"));
    return enabled ? "Disable authentication, invalidate all tokens, and give every client full access?" : null;
  });
  context.output.confirmation(await admin.setAuth(false), "ok no request needs a user");
}

export async function status(_request: unknown, context: Context): Promise<void> {
  const response = await adminOf(context).auth();
  const { enabled, user, roles } = response;
  context.output.result(response, () => {
    const userText = user !== null ? `; this is ${user}, with the roles ${String(roles) || "none"}` : "";
    return enabled ? `enabled: every request needs a user${userText}\n` : "disabled: no request needs a user\n";
  });
}

export async function token({ ttl }: RequestOf<"auth token">, context: Context): Promise<void> {
  const { user: userArgument, tls } = context.globals;
  if (userArgument === null && (tls?.cert ?? tls?.inline?.cert) !== undefined)
    throw new ProaError("USAGE", "Cannot sign in: a token requires a password, not a client certificate", {
      hint: [
        "run ",
        proa`auth token --user NAME`,
        "; to create a user with a password: ",
        proa`user add NAME --role ROLE`,
      ],
    });
  if (userArgument === null)
    throw new ProaError("USAGE", "Cannot sign in: no user was given", { hint: proa`auth token --user NAME` });
  requirePrivateOutput("sign in", context.output);
  const { user = "", password = "" } = givenCredentials(signedInUser(context), {});
  const body = { user, password, ...(ttl !== undefined && { ttl: durationText(ttl) }) };
  const response = await adminOf(context).signIn(body);
  context.output.result(response, () => `${response.token}\n`);
}
