/** The gRPC health service, which etcd also serves. Load balancers use it. */
import { enumeration, message, string } from "./proto/schema.ts";
import { asProbe, type Rpc, unary } from "./rpc.ts";

const HealthCheckRequest = message({ service: string(1) });
const HealthCheckResponse = message({ status: enumeration(1, ["UNKNOWN", "SERVING", "NOT_SERVING"]) });

export function healthService(): readonly Rpc[] {
  return [
    asProbe(
      unary(["/grpc.health.v1.Health/Check"], HealthCheckRequest, HealthCheckResponse, async (_, { context }) => ({
        status: context.cluster.node.view(0).ready ? 1 : 2,
      })),
    ),
  ];
}
