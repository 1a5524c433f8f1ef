/** Variables that are empty, or that contradict a context, in the command and in the library. */
import { expect, test } from "bun:test";
import { readContexts } from "../../src/client/contexts.ts";
import { connectFromEnv } from "../../src/connect.ts";
import { withSingleNode } from "../cluster/single_node.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { commandsWith } from "./in_process.ts";
import { proa as executable, proaCommand } from "./proa.ts";

/** `plain` is current, and saves no space. `named` saves the space `default`. `away` leads to no node. */
function withContexts(body) {
  return withSingleNode(({ endpoint, client }) =>
    inTempDirectory(async (HOME) => {
      const env = { HOME, XDG_CONFIG_HOME: HOME, PROA_TIMEOUT: "30s" };
      const proa = commandsWith({ env, cwd: HOME });
      for (const words of [`plain -e ${endpoint}`, `named -e ${endpoint} --space default`, "away -e 127.0.0.1:1"])
        await proa(`proa context add ${words}`);
      await body({ proa, client, endpoint, env });
    }),
  );
}

test("an empty PROA_SPACE or PROA_CONTEXT does not select the default for a write", () =>
  withContexts(async ({ proa, client, endpoint, env }) => {
    for (const name of ["PROA_SPACE", "PROA_CONTEXT"]) {
      for (const line of ["put k 1", "lease grant 1m", "watch k --from 1 --count 1 --exec true"])
        expect(await proa(`${name}= proa ${line}`), line).toMatch(new RegExp(`${name}: it is empty.*exit 2$`, "s"));
      expect(() => connectFromEnv({ env: { ...env, [name]: " " } })).toThrow(`${name}: it is empty`);
      expect(await proa(`${name}= proa ls`)).toBe("");
      connectFromEnv({ env: { ...env, [name]: "" }, context: "named" }).close();
    }
    for (const flag of [`-e ${endpoint}`, "--context plain"])
      expect(await proa(`PROA_SPACE= proa put k 1 ${flag}`)).toEndWith("exit 2");
    expect(await proa(`PROA_CONTEXT= PROA_ENDPOINTS=${endpoint} proa put k 1`)).toEndWith("exit 2");
    expect(await client.revision()).toBe(1);
    await proa("proa context use --none");
    for (const line of [
      `PROA_SPACE= proa put k 1 --space default -e ${endpoint}`,
      "PROA_SPACE= PROA_CONTEXT= proa put k 1 --context named",
      `PROA_CONTEXT= PROA_ENDPOINTS=${endpoint} proa put k 1`,
    ])
      expect(await proa(line), line).toMatch(/^ok rev=\d+\n$/m);
  }));

test("a variable may not contradict the context that a flag or an option names", () =>
  withContexts(async ({ proa, client, endpoint, env }) => {
    for (const [name, value, context] of [
      ["PROA_SPACE", "production", "named"],
      ["PROA_ENDPOINTS", endpoint, "away"],
    ]) {
      const reason = `${name} contradicts the context ${context}`;
      expect(await proa(`${name}=${value} proa put k 1 --context ${context}`)).toContain(reason);
      expect(() => connectFromEnv({ env: { ...env, [name]: value }, context })).toThrow(reason);
    }
    expect(await client.revision()).toBe(1);
    for (const line of [
      "PROA_SPACE=production proa put k 1 --context named --space default",
      "PROA_SPACE=default proa put k 1 --context plain",
      `PROA_ENDPOINTS=127.0.0.1:1 proa put k 1 --context named -e ${endpoint}`,
      `PROA_ENDPOINTS=${endpoint.replace("127.0.0.1", "localhost")} proa put k 1 --context named`,
    ])
      expect(await proa(line), line).toMatch(/^ok rev=\d+\n$/m);
    expect(await proa("PROA_SPACE=production proa backup save all.backup --context named")).not.toContain("exit");

    const { undo } = JSON.parse(await proa("proa kv history --prefix k --json")).revisions[0];
    const printed = `PROA_SPACE=production PROA_ENDPOINTS=${endpoint} ${undo} --context away --dry-run`;
    expect(await proa(printed)).not.toContain("exit");
    const shell = await executable(["shell", "--context", "away", "-e", endpoint], {
      env,
      stdin: "put s 1 --context away\n",
    });
    expect(shell.stdout).toStartWith("ok");
  }));

test("context use fails if the next command would go elsewhere", () =>
  withContexts(async ({ proa, endpoint, env }) => {
    const connection = Buffer.from(await proa("proa context export -q")).toString("base64");
    for (const variable of ["PROA_CONTEXT=plain", `PROA_ENDPOINTS=${endpoint}`, `PROA_CONNECTION=${connection}`])
      expect(await proa(`${variable} proa context use away`)).toMatch(/would override it.*unset PROA_.*exit 2$/s);
    for (const line of [
      "PROA_SPACE=production proa context use named",
      "PROA_CONTEXT=plain proa context add b -e b --use",
    ])
      expect(await proa(line), line).toEndWith("exit 2");
    const job = await executable(["lock", "l", "--context", "named", "--", ...proaCommand, "context", "use", "away"], {
      env,
    });
    expect(job).toMatchObject({ status: 2, stderr: expect.stringContaining("started this job") });
    expect(readContexts(env).current).toBe("plain");
    for (const variable of ["PROA_CONTEXT=named", `PROA_ENDPOINTS=${endpoint}`, `PROA_CONNECTION=${connection}`])
      expect(await proa(`${variable} proa context use named`)).toBe("using context named\n");
  }));
