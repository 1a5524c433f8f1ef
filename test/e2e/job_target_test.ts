/** A command in a job acts where its lock, `run` or watch does. test/client/parent_command_test.ts has all rules. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { withSingleNode } from "../cluster/single_node.ts";
import { PATH } from "../helpers/binary.ts";
import { run } from "../helpers/run.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";

test("a job follows the context, the endpoints and the space of its parent, and gets no password", () =>
  withSingleNode(({ endpoint }) =>
    inTempDirectory(async (home) => {
      const bash = async (line: string): Promise<string> => {
        const { stdout, stderr } = await run("bash", ["-ec", line], { env: { PATH, HOME: home, PROA_QUIET: "1" } });
        return stdout + stderr;
      };
      const setUp = `proa context add gone -e 127.0.0.1:1; proa context add here -e ${endpoint}
        proa context add named -e ${endpoint} --space default
        export PROA_CONTEXT=here; proa space create staging
        proa put app/where default; proa put app/where staging --space staging`;
      expect(await bash(setUp)).toBe("");
      const get = "proa get app/where";
      const staging = "--context here --space staging";
      const connect = join(import.meta.dirname, "../../src/connect.ts");
      const program = `using client = (await import("${connect}")).connectFromEnv();
        console.log((await client.get("app/where")).text)`;
      for (const [line, output] of [
        [`proa lock a ${staging} -- ${get}`, "staging"],
        [`proa lock a ${staging} -- proa lock b -- ${get}`, "staging"],
        [`proa lock a ${staging} -- ${process.execPath} -e '${program}'`, "staging"],
        [`proa run --prefix app/ -e ${endpoint} --space staging -- ${get}`, "staging"],
        [`proa watch app/where --initial --count 1 ${staging} --exec '${get}'`, "staging"],
        [`proa lock a ${staging} -- ${get} --space default`, "default"],
        [`proa lock a -e ${endpoint} --space staging -- ${get} --context here --space default`, "default"],
        [`proa context use named; proa lock a --space staging -- ${get} --context named`, "default"],
      ])
        expect((await bash(line)).trim(), line).toBe(output);
      const elsewhere = "env -u PROA_PARENT proa context use gone"; // as from another terminal
      expect(await bash(`proa context use here; proa lock a -- sh -c '${elsewhere}; ${get}'`)).toBe("default");
      expect(await bash(`PROA_SPACE=default proa lock a ${staging} -- ${get}`)).toContain("PROA_SPACE names another");
      const variables = await bash(`proa lock a ${staging} --user ada:hunter2 -- env`);
      expect(variables).toMatch(/^(?!.*hunter2).*PROA_PARENT=/s);
      const withUser = `proa lock a ${staging} --user ada:hunter2 -- ${process.execPath} -e '${program}'`;
      expect(await bash(withUser)).toContain("PROA_PASSWORD is not set");
      const elsewhereHome = `env HOME=${home}/service sh -ec 'proa context add own -e ${endpoint} --use; ${get}'`;
      expect(await bash(`proa context use here; proa lock a -- ${elsewhereHome}`)).toBe("default");
    }),
  ));
