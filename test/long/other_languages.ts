/** Prepares a host for the programs of the guide for Python, Go and curl, with Debian's client libraries. */
import { expect } from "bun:test";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/** Another Python on the search path would not find Debian's libraries. */
export const python = "/usr/bin/python3";
const goPath = "/usr/share/gocode";
export const languagePrograms = [
  python,
  "go",
  "etcdctl",
  "/usr/lib/python3/dist-packages/requests",
  "/usr/lib/python3/dist-packages/etcd3",
  `${goPath}/src/go.etcd.io/etcd`,
];

/**
 * Unoptimized code halves the time of the first build. The standard library keeps its flags, so that Go can use its
 * precompiled archives. Later builds take a second, because Go's cache outlives the test.
 */
const goFlags = "-gcflags='all=-N -l -dwarf=false' -gcflags=std= -ldflags='-s -w'";

/**
 * The application shares the network of the node, but has a home directory of its own, without the context of root.
 * gRPC's own resolver would wait three seconds for a name server, which this network lacks.
 */
export const applicationSetup = `mkdir ~/app && export HOME=~/app GRPC_DNS_RESOLVER=native REQUESTS_CA_BUNDLE=/dev/null && cd
  python3() { ${python} "$@"; }
  go() { GO111MODULE=off GOPATH=${goPath} GOGC=400 command go "$1" ${goFlags} "\${@:2}"; }`;

/** Saves each listing under the last file name that the page has given. */
export function savePrograms(guide: string, directory: string): void {
  const programs = [...guide.matchAll(/Save it as `(.+?)`[^]*?^```\w+\n([^]*?)^```/gm)];
  expect(programs).toHaveLength(guide.match(/^```(python|go)$/gm)?.length ?? 0);
  const goClient = existsSync(`${goPath}/src/go.etcd.io/etcd/client/v3`) ? "client/v3" : "clientv3";
  for (const [, name = "", code = ""] of programs)
    writeFileSync(join(directory, name), code.replaceAll("etcd/client/v3", `etcd/${goClient}`));
}
