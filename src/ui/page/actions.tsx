/** The actions for the selected node or link. Each action shows its command and its effect before it runs. */
import { signal } from "@preact/signals";
import type { JSX } from "preact";
import { type Answer, base, failureText, orderDemo, placeOf, transferLeader } from "./api.ts";
import type { ClusterView, LinkView, NodeView } from "./cluster_view.ts";
import { noteOrder } from "./events.ts";
import { healAll, leaderOrders, linkOrders, nodeOrders, type Order } from "./orders.ts";
import { demoAccess, latest, moment, selected } from "./state.ts";
import { CommandLine } from "./command_line.tsx";

/** The command of the action that was last hovered or focused. */
const considered = signal<string | null>(null);
const underway = signal<string | null>(null);
const failure = signal<string | null>(null);

export function ActionsPanel({ cluster }: { readonly cluster: ClusterView }): JSX.Element {
  const chosen = selected.value;
  const node = chosen !== null && "node" in chosen ? cluster.nodes.find(({ id }) => id === chosen.node) : undefined;
  const link =
    chosen !== null && "link" in chosen
      ? cluster.links.find(({ a, b }) => a === chosen.link[0] && b === chosen.link[1])
      : undefined;
  const isBroken =
    cluster.links.some(({ fault }) => fault !== "") || cluster.nodes.some(({ state }) => state === "paused");
  const isOpen = demoAccess.value === "open";
  const orders = ordersFor({ node, link, cluster, isOpen });
  const all = isOpen && isBroken ? [...orders, healAll] : orders;
  return (
    <div class="actions">
      <div class="row">
        <h3>
          <Title node={node} link={link} />
        </h3>
        <span class="grow" />
        {node !== undefined && <LinkButtons node={node} cluster={cluster} />}
      </div>
      {moment.value === null && <Orders orders={all} />}
      {moment.value !== null && all.length > 0 && <p class="small dim">Actions are available in the live view.</p>}
      <Access />
    </div>
  );
}

interface Chosen {
  readonly node: NodeView | undefined;
  readonly link: LinkView | undefined;
}

function ordersFor({
  node,
  link,
  cluster,
  isOpen,
}: Chosen & { readonly cluster: ClusterView; readonly isOpen: boolean }): readonly Order[] {
  if (node !== undefined) return isOpen ? nodeOrders(node, cluster) : leaderOrders(node, cluster);
  return link !== undefined && isOpen ? linkOrders(link, cluster) : [];
}

function Title({ node, link }: Chosen): JSX.Element {
  if (node !== undefined) {
    return (
      <>
        Node {node.id}{" "}
        <span class="dim">
          {node.label}, {node.service}
        </span>
      </>
    );
  }
  if (link === undefined) return <span class="dim">No node or link selected</span>;
  return (
    <>
      Link {link.a}–{link.b} <span class="dim">{link.fault === "" ? "no faults" : link.fault.replace("✕ ", "")}</span>
    </>
  );
}

function LinkButtons({ node, cluster }: { readonly node: NodeView; readonly cluster: ClusterView }): JSX.Element {
  const links = cluster.links.filter(({ a, b }) => a === node.id || b === node.id);
  return (
    <div class="row small">
      {links.length > 0 && <span class="dim">Links</span>}
      {links.map(({ a, b, fault }) => (
        <button
          key={`${String(a)}-${String(b)}`}
          type="button"
          class={fault === "" ? "chip" : "chip fault"}
          onClick={() => {
            selected.value = { link: [a, b] };
          }}
        >
          {a}–{b} {fault}
        </button>
      ))}
    </div>
  );
}

function Orders({ orders }: { readonly orders: readonly Order[] }): JSX.Element | null {
  const shown = orders.find(({ command }) => command === considered.value) ?? orders[0];
  if (shown === undefined) return null;
  const consider = (order: Order) => (): void => {
    considered.value = order.command;
  };
  return (
    <>
      <div class="row">
        {orders.map((order) => (
          <button
            key={order.command}
            type="button"
            class={order.isCure === true ? "main" : ""}
            disabled={underway.value !== null}
            data-command={order.command}
            onMouseEnter={consider(order)}
            onFocus={consider(order)}
            onClick={() => void give(order)}
          >
            {order.title}
          </button>
        ))}
      </div>
      <p class="row small consequence" aria-live="polite">
        <CommandLine text={`proa ${shown.command}`} />
        <span>{underway.value === shown.command ? "Running…" : shown.effect}</span>
      </p>
      {failure.value !== null && (
        <p class="small error" role="alert">
          {failure.value}
        </p>
      )}
    </>
  );
}

async function give(order: Order): Promise<void> {
  underway.value = order.command;
  failure.value = null;
  noteOrder(`proa ${order.command}`);
  const answer = await carryOut(order);
  underway.value = null;
  // A node that was asked to kill itself cannot respond, so that is not a failure.
  const isSilentByOrder = !answer.ok && answer.status === 0 && order.spares !== undefined;
  if (!answer.ok && !isSilentByOrder) failure.value = failureText(answer);
}

function carryOut({ command, spares }: Order): Promise<Answer<unknown>> {
  const [, to] = /^leader transfer .*--to (\d+)$/.exec(command) ?? [];
  if (to !== undefined) return transferLeader(Number(to));
  return orderDemo(command.replace(/^demo /, ""), placeWithout(spares));
}

/** The URL for an action that affects node `id`: that of another node, if one responds. */
function placeWithout(id: number | undefined): string {
  const sample = latest.value;
  if (sample === null || id === undefined || sample.asked !== id) return base.value;
  const other = sample.nodes.find((node) => node.id !== id && node.status !== null);
  return other === undefined ? base.value : (placeOf(other) ?? base.value);
}

/** Explains why fault injection is locked on a demo cluster. */
function Access(): JSX.Element | null {
  if (demoAccess.value !== "locked") return null;
  return (
    <p class="row small dim">
      <span>Fault injection needs the demo's secret in the URL. Open the dashboard with</span>
      <CommandLine text="proa ui" />
    </p>
  );
}
