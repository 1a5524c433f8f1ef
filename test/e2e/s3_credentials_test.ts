/** Every source of S3 credentials in the executable: behind a proxy with a private CA, and the cause of each failure. */
import { expect, test } from "bun:test";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { type AddressInfo, connect } from "node:net";
import { join } from "node:path";
import { issueCertificate, newAuthority } from "../../src/net/tls/issue.ts";
import { validFor } from "../../src/net/tls/member_certificate.ts";
import { ProcessCluster, withLogs } from "../cluster/process_cluster.ts";
import { proaBinary } from "../helpers/binary.ts";
import { freePort } from "../helpers/free_port.ts";
import { run } from "../helpers/run.ts";
import { type S3Mock, withS3Mock } from "../helpers/s3_mock.ts";
import { inTempDirectory } from "../helpers/temp_directory.ts";
import { until } from "../helpers/until.ts";

const start = "http://127.0.0.2/start";
const role = "role_arn = arn:aws:iam::123456789012:role/backup";
const account = "sso_account_id = 1\nsso_role_name = r";
const tokenProfiles = ["role", "web", "sso", "session"];
/** Nothing listens there: only the proxy reaches the mock under this address. */
const hidden = `127.0.0.1:${await freePort()}`;

interface Site {
  /** The status with which the proxy responds to CONNECT and to plain requests, and that of the token services. */
  readonly statuses: { proxy: number; token: number };
  readonly proxy: string;
  /** The variables with which every profile works. */
  readonly variables: Record<string, string>;
  /** The result of `backup ls` as "ok", or as its exit code, reason and message. */
  readonly list: (profile: string, env?: Record<string, string>) => Promise<string>;
}

function writeProfiles(home: string): void {
  mkdirSync(join(home, ".aws/sso/cache"), { recursive: true });
  const cache = (name: string, token: object): void =>
    writeFileSync(
      join(home, `.aws/sso/cache/${createHash("sha1").update(name).digest("hex")}.json`),
      JSON.stringify(token),
    );
  cache(start, { accessToken: "x", expiresAt: "2099-01-01T00:00:00Z" });
  cache("s", {
    accessToken: "x",
    expiresAt: "2001-01-01T00:00:00Z",
    clientId: "c",
    clientSecret: "s",
    refreshToken: "r",
  });
  writeFileSync(join(home, "token"), "jwt");
  const keys = '{"Version":1,"AccessKeyId":"id","SecretAccessKey":"secret"}';
  writeFileSync(
    join(home, "keys.sh"),
    `[ -n "$HTTPS_PROXY" ] && echo '${keys}' || { echo the vault is sealed >&2; exit 1; }`,
  );
  const sections = {
    "profile fixed": "aws_access_key_id = id\naws_secret_access_key = secret",
    "profile program": `credential_process = sh ${home}/keys.sh hunter2`,
    "profile garbage": "credential_process = echo hunter2",
    "profile chained": `${role}\nsource_profile = program`,
    "profile role": `${role}\nsource_profile = fixed`,
    "profile web": `${role}\nweb_identity_token_file = ${home}/token`,
    "profile sso": `sso_start_url = ${start}\nsso_region = eu-west-1\n${account}`,
    "profile session": `sso_session = s\n${account}`,
    "sso-session s": `sso_start_url = ${start}\nsso_region = eu-west-1`,
  };
  writeFileSync(
    join(home, ".aws/config"),
    Object.entries(sections)
      .map(([name, text]) => `[${name}]\n${text}\n`)
      .join(""),
  );
}

function serveTokens(mock: S3Mock, statuses: Site["statuses"]): void {
  mock.fault = (_, { url = "" }, response) => {
    if (url.startsWith("/bucket")) return false;
    const isSts = url === "/";
    response.writeHead(statuses.token, { "x-amzn-errortype": "UnauthorizedException" });
    const keys = "<AccessKeyId>id</AccessKeyId><SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken>";
    const results = ["AssumeRole", "AssumeRoleWithWebIdentity"].map(
      (name) =>
        `<${name}Result><Credentials>${keys}<Expiration>2099-01-01T00:00:00Z</Expiration></Credentials></${name}Result>`,
    );
    const roleCredentials = { accessKeyId: "id", secretAccessKey: "s", sessionToken: "t", expiration: 4e12 };
    const denial = "<Error><Code>AccessDenied</Code><Message>not this role</Message></Error>";
    const json =
      statuses.token === 200 ? { roleCredentials, accessToken: "y", expiresIn: 3600 } : { message: "not this role" };
    response.end(
      isSts ? `<Response>${statuses.token === 200 ? results.join("") : denial}</Response>` : JSON.stringify(json),
    );
    return true;
  };
}

function withSite(use: (site: Site) => Promise<void>): Promise<void> {
  return inTempDirectory(async (HOME) => {
    writeProfiles(HOME);
    const ca = await newAuthority("company");
    writeFileSync(join(HOME, "ca.crt"), ca.cert);
    const subject = { commonName: "store", hosts: ["127.0.0.1"] };
    const tls = await issueCertificate(ca, { kind: "node", subject, validity: validFor(600_000) });
    await withS3Mock(async (mock) => {
      const statuses = { proxy: 200, token: 200 };
      serveTokens(mock, statuses);
      const server = createServer((_, response) =>
        response.writeHead(statuses.proxy, { "content-type": "text/html" }).end("<p>no"),
      );
      server.on("connect", (_, client) => {
        client.on("error", () => undefined);
        if (statuses.proxy !== 200) return client.end(`HTTP/1.1 ${statuses.proxy} No\r\nContent-Length: 0\r\n\r\n`);
        const store = connect(Number(new URL(mock.endpoint).port), "127.0.0.1", () =>
          client.write("HTTP/1.1 200 OK\r\n\r\n"),
        );
        return client.pipe(store.on("error", () => undefined)).pipe(client);
      });
      await once(server.listen(0, "127.0.0.1"), "listening");
      const proxy = `127.0.0.1:${(server.address() as AddressInfo).port}`;
      const variables = {
        ...{ HOME, AWS_EC2_METADATA_DISABLED: "true", AWS_ENDPOINT_URL: `https://${hidden}` },
        ...{ AWS_CA_BUNDLE: join(HOME, "ca.crt"), HTTPS_PROXY: `http://ada:hunter2@${proxy}` },
      };
      const list: Site["list"] = async (AWS_PROFILE, changes) => {
        const env = { ...variables, AWS_PROFILE, ...changes };
        const { status, stderr } = await run(proaBinary(), ["backup", "ls", "s3://bucket", "--json"], { env });
        expect(stderr).not.toContain("hunter2");
        if (status === 0) return "ok";
        const { reason, message } = JSON.parse(stderr).error;
        return `${status} ${reason}: ${message.replace(/ at http\S+:\d+/, "")}`;
      };
      await use({ statuses, proxy, variables, list }).finally(() => server.close());
    }, tls);
  });
}

test("every source of credentials uses the proxy and the CA of the store", () =>
  withSite(async ({ list }) => {
    for (const profile of ["program", "chained", ...tokenProfiles])
      expect([profile, await list(profile)]).toEqual([profile, "ok"]);
  }));

test("a denial by a token service is not reported as a fault of the store", () =>
  withSite(async ({ list, statuses }) => {
    statuses.token = 403;
    const denied = `token_denied: Cannot get credentials for s3://bucket/: the token service ${hidden} denied the request: status 403`;
    expect(await list("role")).toBe(`8 ${denied}, AccessDenied: not this role`);
    expect(await list("web")).toBe(`8 ${denied}, AccessDenied: not this role`);
    expect(await list("sso")).toBe(`2 ${denied}, UnauthorizedException: not this role`);
    expect(await list("session")).toContain(`2 ${denied}`);
    expect(await list("role", { AWS_ENDPOINT_URL_STS: `http://${hidden}` })).toMatch(
      /^3 token_service_failed: .* failed: .*ECONNREFUSED/,
    );
  }));

test("a failing credential program is reported with its message", () =>
  withSite(async ({ list }) => {
    const failed =
      "2 credential_program_failed: Cannot get credentials for s3://bucket/: the credential_process of the profile";
    for (const profile of ["program", "chained"])
      expect(await list(profile, { HTTPS_PROXY: "" })).toBe(`${failed} failed: the vault is sealed`);
    expect(await list("garbage")).toBe(`${failed} returned invalid JSON`);
    expect(await list("missing")).toMatch(/^2 no_credentials/);
  }));

test("a proxy's refusal and a refused certificate are reported as such, for the store and for token services", () =>
  withSite(async ({ list, statuses, proxy }) => {
    for (const [profile, action] of Object.entries({
      fixed: "reach",
      role: "get credentials for",
      sso: "get credentials for",
    })) {
      const start = `Cannot ${action} s3://bucket/:`;
      statuses.proxy = 200;
      expect(await list(profile, { AWS_CA_BUNDLE: "" })).toContain(
        `8 certificate_refused: ${start} the certificate of ${hidden} was refused`,
      );
      const refused = `proxy_failed: ${start} the proxy ${proxy} refused the request to ${hidden} with status`;
      statuses.proxy = 407;
      expect(await list(profile)).toBe(`8 ${refused} 407`);
      expect(await list(profile, { AWS_ENDPOINT_URL: `http://${hidden}`, HTTP_PROXY: proxy })).toBe(`8 ${refused} 407`);
      statuses.proxy = 403;
      expect(await list(profile, { AWS_ENDPOINT_URL: `http://${hidden}`, HTTP_PROXY: proxy })).toBe(`8 ${refused} 403`);
    }
    expect(await list("sso", { HTTPS_PROXY: hidden })).toMatch(/^3 proxy_failed: .* the proxy \S+ does not respond/);
  }));

test("the status of scheduled backups and doctor name the cause, and nodes reach each other without the proxy", () =>
  withSite(async ({ statuses, variables }) => {
    statuses.token = 403;
    const env = { ...variables, AWS_PROFILE: "sso", HTTP_PROXY: `http://${hidden}`, NODE_USE_ENV_PROXY: "1" };
    const program = ["env", ...Object.entries(env).map((pair) => pair.join("=")), proaBinary()];
    const cluster = await ProcessCluster.start(2, [], { programs: { 1: program, 2: program } });
    await withLogs(cluster, async () => {
      const onFollower = ["-e", cluster.endpoint(3 - (await cluster.leader()))];
      expect(
        await cluster.proa(["cluster", "set", "backup_to=s3://bucket", "backup_recipients=none", ...onFollower]),
      ).toMatchObject({
        status: 0,
      });
      const status = async () => (await cluster.fetch(1, "/v1/backup")).json();
      await until("the backup has failed", async () => (await status()).state === "failing");
      const denial = `the token service ${hidden} denied the request`;
      const { stdout } = await cluster.proa(["backup", "status", "--json"]);
      expect(JSON.parse(stdout)).toMatchObject({ reason: "token_denied", error: expect.stringContaining(denial) });
      expect((await cluster.proa(["doctor", "--json"])).stdout).toContain(denial);
    }).finally(() => cluster.stop());
  }));

test("credentials come from an instance, a profile, or a container without the proxy, and their absence is explained", () =>
  withS3Mock((mock) =>
    inTempDirectory(async (HOME) => {
      // The same mock serves as the instance metadata service and as the credentials endpoint of a container.
      const keys = { AccessKeyId: "role", SecretAccessKey: "s", Token: "t", Expiration: "2099-01-01T00:00:00Z" };
      mock.fault = (_, { url = "" }, response) =>
        url.startsWith("/latest/") && Boolean(response.end(url.endsWith("/name") ? JSON.stringify(keys) : "name"));
      const keyUsedWith = async (env: object, endpoint = mock.endpoint): Promise<string> => {
        const args = ["backup", "ls", `s3://bucket?endpoint=${endpoint}`];
        const { stderr } = await run(proaBinary(), args, { env: { HOME, ...env } });
        return stderr || /Credential=(\w+)/.exec(mock.requests.at(-1).request.headers.authorization)[1];
      };
      expect(await keyUsedWith({})).toContain("no credentials were found");
      const metadata = { AWS_EC2_METADATA_SERVICE_ENDPOINT: mock.endpoint, AWS_EC2_METADATA_DISABLED: "false" };
      expect(await keyUsedWith(metadata)).toBe("role");
      const file = join(HOME, "credentials");
      writeFileSync(file, "[backup]\naws_access_key_id = profile\naws_secret_access_key = secret\n");
      expect(await keyUsedWith({ AWS_SHARED_CREDENTIALS_FILE: file, AWS_PROFILE: "backup" })).toBe("profile");
      const container = { AWS_CONTAINER_CREDENTIALS_FULL_URI: `${mock.endpoint}/latest/name` };
      expect(await keyUsedWith({ ...container, HTTP_PROXY: mock.endpoint }, `http://${hidden}`)).toBe("role");
    }),
  ));
