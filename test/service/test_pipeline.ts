/** The pipeline and the router of one node of a `TestCluster`, without any port. */
import { plainHttp } from "../../src/client/security.ts";
import { Access } from "../../src/service/access/access.ts";
import { defaultServiceLimits, type ServiceLimits } from "../../src/service/limits.ts";
import { Pipeline } from "../../src/service/pipeline.ts";
import { Router } from "../../src/service/routing/router.ts";
import type { TestCluster } from "../store/groups/cluster.ts";
import { systemServicePlatform } from "../../src/service/platform.ts";
import { MemoryBudget } from "../../src/lib/memory/mod.ts";
import { silentLogger } from "../../src/lib/logger.ts";

export function pipelineOf(cluster: TestCluster, id: number, limits: Partial<ServiceLimits> = {}) {
  const { clock } = cluster;
  const platform = { ...systemServicePlatform, clock };
  const base = {
    node: cluster.node(id),
    clock,
    platform,
    logger: silentLogger,
    limits: { ...defaultServiceLimits, ...limits },
  };
  const access = new Access(base);
  const memory = new MemoryBudget(base.limits.workBytesMax, base);
  const router = new Router({ ...base, access, memory, links: null, security: plainHttp });
  const raiseLevel = () => Promise.reject(new Error("this test must not need a higher feature level"));
  return { access, router, memory, pipeline: new Pipeline({ ...base, access, router, raiseLevel }) };
}
