/** The failure boundary between request code and the node, which call each other on the same stack. */
import { catchInternalErrors, throwUncaught, catchErrors, reportRequestError } from "../net/http/failure_boundary.ts";
import type { Clock, NodeService } from "../store/groups/mod.ts";

type Method = (...args: unknown[]) => unknown;

/** An exception in one of these may leave consensus state half changed. */
const mutators = new Set<PropertyKey>([
  "write",
  "transferLeader",
  "changeMembership",
  "changeClusterMembers",
] satisfies (keyof NodeService)[]);
/** The last argument of these and of the mutators is request code that the node's event loop calls. */
const observers = new Set<PropertyKey>([
  "read",
  "onChange",
  "onRevision",
  "onPage",
  "beforeCompaction",
  "confirmSpaceVoters",
] satisfies (keyof NodeService)[]);

/**
 * The node as request code sees it. An exception in a mutator stops the process even though a request called it.
 * An exception in a callback is an internal error even though the node called it.
 */
export function withFailureBoundary(node: NodeService): NodeService {
  // Not a Proxy: each request accesses the node several times, and the compiler cannot inline a trap.
  const descriptors: PropertyDescriptorMap = {};
  for (
    let owner: object | null = node;
    owner !== null && owner !== Object.prototype;
    owner = Reflect.getPrototypeOf(owner)
  ) {
    for (const [name, { value }] of Object.entries(Object.getOwnPropertyDescriptors(owner))) {
      descriptors[name] ??=
        typeof value === "function"
          ? { value: guarded(name, (value as Method).bind(node)) }
          : { get: (): unknown => Reflect.get(node, name) };
    }
  }
  return Object.defineProperties({}, descriptors) as NodeService;
}

/** A clock whose timers pass their exceptions to `onError`. For request code, they are internal errors. */
export function containedClock(clock: Clock, onError = reportRequestError): Clock {
  return {
    now: () => clock.now(),
    at: (deadline, callback) => clock.at(deadline, catchErrors(callback, onError)),
    defer: (callback) => clock.defer(catchErrors(callback, onError)),
  };
}

function guarded(name: string, method: Method): Method {
  if (mutators.has(name)) return containingCallback(fatal(method));
  return observers.has(name) ? containingCallback(method) : method;
}

function fatal(method: Method): Method {
  return (...args) => {
    try {
      return method(...args);
    } catch (error) {
      throwUncaught(error);
      throw error;
    }
  };
}

function containingCallback(method: Method): Method {
  return (...args) => {
    const callback = args.pop() as Method;
    return method(...args, catchInternalErrors(callback));
  };
}
