/** Bugs in the export and import of connection files, which tests of the commands find. */
import type { Edit, Mutant, Scenario } from "./mutant.ts";

const issuing = { file: "test/e2e/issued_certificates_test.ts", title: "root issues a certificate from any machine" };
const importing = { file: "test/cli/connection_file_test.ts", title: "an import never installs an expired" };

function bug(name: string, scenario: Scenario, edit: Edit): Mutant {
  return { name: `connection file: ${name}`, edits: [edit], scenario };
}

export const exportMutants: readonly Mutant[] = [
  bug("a host exports its own key", issuing, {
    file: "cli/commands/context/export.ts",
    find: "...own,\n    ...issued,",
    replace: "...issued,\n    ...own,",
  }),
  bug("an undelivered certificate stays listed", issuing, {
    file: "cli/commands/context/export.ts",
    find: "if (issued.cert !== undefined) await revokeUndelivered(issued.cert, context);",
    replace: "",
  }),
  bug("an import installs an expired certificate", importing, {
    file: "cli/commands/context/import.ts",
    find: "rejectExpired(connection, sourceOf(request));",
    replace: "",
  }),
  bug("an import undoes a renewal", importing, {
    file: "cli/commands/context/import.ts",
    find: "...(renewed ?? given)",
    replace: "...given",
  }),
];
