/**
 * The counter and cart of `kvorum dev --demo`, as read by each region's client. The data comes from
 * `kvorum dev`, because no member can reach both sides of a network partition.
 */
import type { JSX } from "preact";
import { type DevState, useDevState } from "./dev-controls.tsx";
import { Card, Status, Table } from "./components.tsx";
import { countText, keyLink } from "./text.ts";

type View = DevState["regions"][number];

export function DemoRegions(): JSX.Element | null {
  const { data } = useDevState();
  if (data === null || data.regions.length === 0) return null;
  const { regions } = data;
  const isInSync = new Set(regions.map((view) => `${view.visits} ${cartText(view)}`)).size === 1;
  const rows = regions.map((view) => [
    <span>
      <b>{view.region}</b> {isIsolated(data, view.region) && "(isolated)"}
    </span>,
    <b>{countText(view.visits)}</b>,
    cartText(view),
    <Outcome error={view.error} />,
  ]);
  return (
    <Card
      title="Active-active demo"
      aside={
        <Status severity={isInSync ? "ok" : "warning"}>
          {isInSync ? "regions are in sync" : "regions have diverged"}
        </Status>
      }
    >
      <p class="muted">
        Every second, each region increments <KeyLink name="visits" /> and adds its own fruit to{" "}
        <KeyLink name="cart" />. Both keys are in the demo namespace, which uses the merge policy. Isolate a
        region with the controls below, and both sides keep accepting writes. Heal the network, and their
        changes are merged. In return, locks and conditions hold only within each region, unlike under the
        default policy.
      </p>
      <div class="demo">
        <Table label="Values in each region" headers={["Region", "Visits", "Cart", "Writes"]} rows={rows} />
      </div>
    </Card>
  );
}

function KeyLink({ name }: { name: string }): JSX.Element {
  return <a href={keyLink({ namespace: "demo", keyBase64: btoa(name) })}>{name}</a>;
}

function Outcome({ error }: { error: string | null }): JSX.Element {
  if (error === null) return <span class="muted">starting</span>;
  if (error === "") return <Status severity="ok">OK</Status>;
  const [cause] = error.split(";");
  return <Status severity="error">{cause}</Status>;
}

function cartText({ cart }: View): string {
  return Object.keys(cart)
    .toSorted()
    .map((fruit) => `${countText(cart[fruit] ?? 0)} ${fruit}`)
    .join(", ");
}

function isIsolated({ members, cuts }: DevState, region: string): boolean {
  const inside = new Set(members.filter((member) => member.region === region).map(({ id }) => id));
  const outward = cuts.filter(({ from, to }) => inside.has(from) && !inside.has(to));
  return outward.length > 0 && outward.length >= inside.size * (members.length - inside.size);
}
