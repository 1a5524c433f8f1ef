/** Unusual names of users and roles. */
import { expect, test } from "bun:test";
import { withSingleNode } from "../cluster/single_node.ts";
import { commandsWith } from "./in_process.ts";

const commandsAt = (endpoint: string) => commandsWith({ env: { PROA_ENDPOINTS: endpoint, PROA_TIMEOUT: "30s" } });

test("a name that the log cannot hold exactly changes no user", () =>
  withSingleNode(async ({ endpoint }) => {
    const proa = commandsAt(endpoint);
    await proa("proa user add ada --no-password");
    const body = JSON.stringify({ name: "root\ud800", password: null });
    const headers = { "content-type": "application/json" };
    expect((await fetch(`http://${endpoint}/v1/users`, { method: "POST", headers, body })).status).toBe(400);
    expect(await proa("proa user rm '\ufeffada'")).toEndWith("exit 2");
    expect(await proa("proa user ls")).toBe("USER  PASSWORD  ROLES\nada   no\n");
  }));

test("user ls distinguishes names that look alike, and aligns them", () =>
  withSingleNode(async ({ endpoint }) => {
    const proa = commandsAt(endpoint);
    for (const name of ["a", "a\\xc2\\xad", "a\u00ad", "日本"]) await proa(`proa user add '${name}' --no-password`);
    expect((await proa("proa user ls")).split("\n").slice(1, -1)).toEqual([
      "a            no",
      "a\\\\xc2\\\\xad  no",
      "a\\xc2\\xad    no",
      "日本         no",
    ]);
  }));
