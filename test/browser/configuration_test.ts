/** A deployed configuration in a real browser, on one node with users, through `proa ui`. */
import { test } from "bun:test";
import { withHosts } from "../e2e/host.ts";
import { leftOut } from "../helpers/tools.ts";
import { browserIsMissing, withPage } from "./browser.ts";
import {
  hidesLockTraffic,
  pagesFolderValues,
  revertsAllOrNothing,
  showsAllDiffs,
  showsFolderValues,
} from "./configuration_steps.ts";
import { revertsWithMessage, showsMessagesAsText, writesMessages } from "./message_steps.ts";
import { clientOf, withUi } from "./signed_in.ts";

test.skipIf(browserIsMissing !== null)(
  `the dashboard shows the values and the changes of a configuration${leftOut(browserIsMissing)}`,
  withHosts(async (host) => {
    await host.start(`proa node start --init --advertise ${host.at}`);
    await host.token();
    await host.ok("proa space create shop");
    using root = clientOf(host);
    await withPage("about:blank", (page) =>
      withUi(page, host, { query: "?view=keys" }, async () => {
        await showsFolderValues(page, root);
        await pagesFolderValues(page, root);
        await showsAllDiffs(page, root);
        await revertsAllOrNothing(page, root);
        await writesMessages(page, root);
        await showsMessagesAsText(page, root);
        await revertsWithMessage(page, root, host);
        await hidesLockTraffic(page, root);
      }),
    );
  }),
);
