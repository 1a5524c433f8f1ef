/** Hides HTTP proxies from requests to nodes, but not from requests to S3 or from the programs that proa runs for the user. */

const names = ["HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY"].flatMap((name) => [name, name.toLowerCase()]);
const hidden: NodeJS.ProcessEnv = {};

/** Nodes are contacted directly: through a forward proxy, an unsent request looks like a lost one. */
export function hideProxyVariables(): void {
  for (const name of names) {
    if (process.env[name] !== undefined) hidden[name] = process.env[name];
    Reflect.deleteProperty(process.env, name);
  }
}

/** The environment that proa was started with. */
export function inheritedEnvironment(): NodeJS.ProcessEnv {
  return { ...process.env, ...hidden };
}
