/** A REST request needs the permissions of all its parts, whichever of them would run. */
import { expect, test } from "bun:test";
import { basic, enableUsers, errorIn, send } from "../../service/users.ts";
import { withSingleNode } from "../../cluster/single_node.ts";

test("transactions, conditional writes and batches deny a forbidden operation even on a missing key", () =>
  withSingleNode(async (single) => {
    const { url, node } = single;
    for (const key of ["app/a", "other"]) await send(url, `PUT /v1/kv/${key}`, { body: "1" });
    await enableUsers(single);
    const { revision } = node.view(0);
    const headers = basic("reader");
    for (const key of ["app/a", "app/missing", "other", "missing"]) {
      for (const operation of [
        { op: "put", key, value: "2", lease: 7 },
        { op: "del", key },
        { op: "range", start: key },
      ]) {
        const body = { then: [{ op: "get", key: "app/a" }], else: [operation] };
        expect((await send(url, "POST /v1/txn", { body, headers })).status).toBe(403);
      }
      for (const name of ["if-match", "if-none-match"])
        for (const tags of ["*", '"2"', '"2", "3"', '"none"'])
          for (const method of ["PUT", "DELETE"])
            expect((await send(url, `${method} /v1/kv/${key}`, { headers: { ...headers, [name]: tags } })).status).toBe(
              403,
            );
      const ops = [
        { op: "put", key, value: "2", if_absent: true, lease: 7 },
        { op: "del", key, if_rev: 2 },
      ];
      const { answer } = await send(url, "POST /v1/batch", { body: { ops }, headers });
      const results = answer["results"] as Record<string, unknown>[];
      expect(results.map((result) => errorIn(result).code)).toEqual(["FORBIDDEN", "FORBIDDEN"]);
    }
    expect(node.view(0).revision).toBe(revision);
  }));
