/** Bugs in what happens to open connections when their certificate expires or is replaced. */
import type { Edit, Mutant } from "./mutant.ts";

const expired = "src/service/access/expired_certificates.ts";
const expiryTests = "test/service/expired_certificates_test.ts";
const router = "src/client/rpc/router.ts";
const changeTests = "test/client/changed_context_test.ts";

function mutant(name: string, edit: Edit, file: string, title: string): Mutant {
  return { name: `expiry: ${name}`, edits: [edit], scenario: { file, title } };
}

export const expiryMutants: readonly Mutant[] = [
  mutant(
    "a stream is served until its connection is cut",
    { file: expired, find: "if (!hasExpired) return null;", replace: "if (now <= expiresAt + graceMs) return null;" },
    expiryTests,
    "beside a password",
  ),
  mutant(
    "an idle connection outlasts a jump of the wall clock",
    { file: expired, find: "Math.min(tickMs, ", replace: "Math.min(Infinity, " },
    expiryTests,
    "a jump of the wall clock",
  ),
  mutant(
    "any client can claim to be a node",
    {
      file: "src/server/service_port.ts",
      find: "namesMember(certificate, context.node.servers)",
      replace: "true",
    },
    expiryTests,
    "claiming to be a node",
  ),
  mutant(
    "the connections of a node end with its old certificate",
    { file: expired, find: "this.exempt.add(certificate);", replace: "void certificate;" },
    expiryTests,
    "with users",
  ),
  mutant(
    "a client keeps the connection of its old certificate",
    { file: router, find: "if (old.newerMaterial() === null) continue;", replace: "if (old.isOpen) continue;" },
    changeTests,
    "outlast several certificates",
  ),
  mutant(
    "a move ends the requests in flight",
    {
      file: "src/client/rpc/connection.ts",
      find: "if (this.calls.size === 0) this.onDrained();",
      replace: "this.onDrained();",
    },
    changeTests,
    "outlast several certificates",
  ),
  mutant(
    "a client keeps the first endpoints of its context",
    {
      file: router,
      find: "endpoints !== null && endpoints.join() !== this.configured.join()",
      replace: "endpoints === this.configured && endpoints !== null",
    },
    changeTests,
    "the replacement of all hosts",
  ),
];
