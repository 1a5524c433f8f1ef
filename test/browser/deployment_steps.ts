/** The steps that test how Changes marks deployments, and restores one. */
import { expect } from "bun:test";
import { applyKeys } from "../../src/client/apply/apply.ts";
import { keyBytes } from "../../src/lib/text/key_text.ts";
import type { Client } from "../../src/mod.ts";
import { systemPlatform } from "../../src/runtime/platform.ts";
import { expectPresentable, type Page } from "./browser.ts";
import { button } from "./controls.ts";
import { revertButton } from "./reverts.ts";
import { textsOf, visit } from "./signed_in.ts";

export async function restoresDeployments(page: Page, root: Client): Promise<void> {
  const documents = [
    { port: "80", proxy: null, old: true },
    { port: 80, pool: 1 },
    { port: 81, pool: 1 },
  ];
  const document = async () => (await fetch(new URL("/v1/document?prefix=kept/", page.url()))).json();
  const tags = async (first: string): Promise<readonly string[]> => {
    await page.locator(".revision-entry:first-child .deployment", { hasText: first }).waitFor();
    return textsOf(page.locator(".deployment"));
  };
  const confirm = async (label: string, result: string): Promise<void> => {
    await button(page, label).click();
    await page.getByText(result).waitFor();
  };
  for (const values of documents) await root.apply("kept/", values);
  await root.admin.compact();
  await visit(page, "?view=changes");
  await page.getByRole("link", { name: "kept/", exact: true }).click();
  expect(await tags("deployment 3")).toEqual(["deployment 3, in effect", "deployment 2", "deployment 1"]);

  await revertButton(page, await root.revision()).click();
  await confirm("Revert 1 key", "The revert restored 1 key.");
  expect(await tags("rollback to deployment 2")).toContain("deployment 2, in effect");
  await button(page, "Close").click();

  await root.put("kept/service", "up", { ttlMs: 600_000 });
  await button(page, "Restore deployment 1 of kept/…").click();
  await page.getByText("proa kv revert --prefix kept/ --deployment 1").waitFor();
  await root.put("kept/extra", "1", { message: "INC-7" });
  await confirm("Revert 4 keys", "Nothing was changed: a key has changed since the preview.");
  await page.locator('[data-outcome="conflict"]', { hasText: /kept\/extra.*INC-7/ }).waitFor();
  await expectPresentable(page, "changes-restore");
  await confirm("Revert, and overwrite the hotfix", "The revert restored 3 keys, deleted 2 keys.");
  expect(await tags("rollback to deployment 1")).toContain("deployment 1, in effect");
  expect((await root.delete("kept/service")).deleted).toBe(1);
  expect(await document()).toEqual(documents[0]);
  await expect(root.apply("kept/", documents[2])).rejects.toMatchObject({ reason: "hotfix" });

  await button(page, "Close").click();
  await root.apply("kept/", documents[0]);
  await tags("deployment 4");
  await button(page, "Restore deployment 1 of kept/…").click();
  await button(page, "Put it into effect").click();
  expect(await tags("rollback to deployment 1")).toContain("deployment 1, in effect");

  await button(page, "Close").click();
  await root.put("kept/port", "rotated");
  await root.apply("kept/secrets/", { token: "t" });
  // Each key has the condition `if_absent`.
  const puts = ["port", "old", "workers"].map((name) => ({
    key: keyBytes(`kept/${name}`),
    value: keyBytes("8"),
    ifRevision: 0,
  }));
  const request = { prefix: keyBytes("kept/"), ifRevision: null, dryRun: false, requestId: null };
  await applyKeys({ store: root, clock: systemPlatform.clock }, { ...request, puts }, {});
  await tags("deployment 5");
  await button(page, "Restore deployment 1 of kept/…").click();
  await page.locator('[data-outcome="conflict"]', { hasText: "kept/port" }).waitFor();
  await button(page, "Revert, and overwrite the hotfix").click();
  await tags("rollback to deployment 1");
  expect(await document()).toEqual({ ...documents[0], secrets: { token: "t" } });
}
