/** Runs the jobs of examples/configuration in a git repository, against a secure cluster with the users of the guide. */
import { expect } from "bun:test";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { proa } from "../cli/in_process.ts";
import { type EmbeddedHost, withEmbeddedHosts } from "../e2e/embedded_host.ts";
import type { Host } from "../e2e/host.ts";
import { type Finished, run } from "../helpers/run.ts";
import { consoleBlocks, stepsOf } from "./console_blocks.ts";

export type Environment = "staging" | "production";

export interface JobResult {
  readonly status: number | null;
  /** Both stdout and stderr. */
  readonly log: string;
}

export const example = join(import.meta.dirname, "../../examples/configuration");

/** The command of each job, as both workflows spell it. */
export const jobCommands = {
  install: "sh config/pipeline.sh install",
  plan: 'sh config/pipeline.sh plan "$ENVIRONMENT"',
  drift: 'sh config/pipeline.sh drift "$ENVIRONMENT"',
  deploy: 'sh config/pipeline.sh deploy "$ENVIRONMENT" "$OVERWRITE"',
} as const;

const secretsOf = (environment: Environment): string => `db: {password: ${environment}-hunter2}`;

/** Returns a test body that gets a repository in which the example is committed, but not yet deployed. */
export function withPipeline(
  environments: readonly Environment[],
  body: (pipeline: Pipeline) => Promise<void>,
): () => Promise<void> {
  return withEmbeddedHosts(async (node, runner) => {
    await node.init();
    cpSync(example, join(runner.home, "config"), { recursive: true });
    await runner.ok("git init -q && git config user.name ada && git config user.email ada@example.org");
    const pipeline = new Pipeline(node, runner);
    for (const environment of environments) await pipeline.addEnvironment(environment);
    await pipeline.commit("Add the configuration");
    await body(pipeline);
  });
}

export class Pipeline {
  /** The secrets of each CI environment, such as `staging` and `staging-plan`. */
  readonly secrets = new Map<string, { readonly PROA_CONNECTION: string; readonly SECRETS_KEY: string }>();

  constructor(
    readonly node: EmbeddedHost,
    readonly runner: Host,
  ) {}

  /** Creates the space and the users with the commands of the guide, and encrypts a password. */
  async addEnvironment(environment: Environment): Promise<void> {
    const guide = readFileSync(join(import.meta.dirname, "../../docs/guides/configuration.md"), "utf8");
    for (const { line } of stepsOf(consoleBlocks(guide).slice(0, 1)))
      await this.node.ok(line.replaceAll("production", environment));
    const key = await this.runner.ok(`age-keygen -o ${environment}.key && tail -n 1 ${environment}.key`);
    await this.encrypt(environment, secretsOf(environment));
    for (const [scope, user] of [
      [environment, `${environment}-deploy`],
      [`${environment}-plan`, `${environment}-plan`],
    ]) {
      const file = await this.node.ok(`proa context export - --for ${user} --space ${environment}`);
      this.secrets.set(scope, { PROA_CONNECTION: btoa(file), SECRETS_KEY: key });
    }
  }

  /** Runs a job for production, unless `variables` name another `ENVIRONMENT`. Its log must show no value. */
  async job(
    name: keyof typeof jobCommands,
    variables: Readonly<Record<string, string>> = {},
    cwd = this.runner.home,
  ): Promise<JobResult> {
    const { ENVIRONMENT = "production" } = variables;
    const secrets = this.secrets.get(name === "deploy" ? ENVIRONMENT : `${ENVIRONMENT}-plan`);
    const { env } = this.runner.options;
    const all = { ...env, ENVIRONMENT, HEALTH_URL: "file:///dev/null", ...secrets, ...variables };
    const { status, stdout } = await run("sh", ["-c", `${jobCommands[name]} 2>&1`], { cwd, env: all });
    expect(stdout).not.toMatch(/hunter2|AGE-SECRET-KEY|\bdb\d\b/);
    return { status, log: stdout };
  }

  /** Deploys to production from a new clone, which `git clone` makes with `options`. */
  async jobInClone(options: string): Promise<JobResult> {
    await this.runner.ok(`rm -rf clone && git clone -q ${options} "file://$PWD" clone`);
    return this.job("deploy", {}, join(this.runner.home, "clone"));
  }

  /** Stores what the first deployment of the example to production stores, without the ten processes of that job. */
  applyFiles(): Promise<Finished> {
    const { PROA_CONNECTION } = this.secrets.get("production");
    const line = "kv apply defaults.yaml production.yaml - --from yaml --prefix app/ --space production -m initial";
    const [cwd, env] = [join(this.runner.home, "config"), { ...this.runner.options.env, PROA_CONNECTION }];
    return proa(line.split(" "), { cwd, env, stdin: secretsOf("production") });
  }

  /** Replaces a file of the folder `config`. */
  write(name: string, content: string | Uint8Array): void {
    writeFileSync(join(this.runner.home, "config", name), content);
  }

  async encrypt(environment: Environment, text: string): Promise<void> {
    const args = ["-e", "-i", `${environment}.key`, "-o", `config/${environment}.secrets.age`];
    expect(await run("age", args, { ...this.runner.options, stdin: text })).toMatchObject({ status: 0 });
  }

  /** Commits the folder `config`, and returns the abbreviated hash. */
  async commit(subject: string): Promise<string> {
    writeFileSync(join(this.runner.home, "subject"), subject);
    return this.runner.ok("git add config && git commit -q --allow-empty -F subject && git rev-parse --short=12 HEAD");
  }

  /** The stored values, by their names under `app/`. */
  async values(space: Environment = "production"): Promise<Record<string, string>> {
    for await (const values of this.node.connect({ space }).prefix("app/").follow()) return Object.fromEntries(values);
    throw new Error("the view has ended without a state");
  }
}
