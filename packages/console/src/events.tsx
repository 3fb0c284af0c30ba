/** Recent events from the members' logs, newest first. */
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import type { Overview } from "./api.ts";
import { Card, Icon, Prose, type Severity } from "./components.tsx";
import { countText, timeText } from "./text.ts";

const EVENTS_SHOWN = 6;
const SEVERITIES: Readonly<Record<string, Severity>> = { warn: "warning", error: "error" };

export function Events({ events }: Pick<Overview, "events">): JSX.Element {
  const [isExpanded, setExpanded] = useState(false);
  const toggle = (
    <button class="link" onClick={() => setExpanded(!isExpanded)}>
      {isExpanded ? "Show fewer" : `Show all ${events.length}`}
    </button>
  );
  return (
    <Card title="Recent events" aside={events.length > EVENTS_SHOWN && toggle}>
      {events.length === 0 && <p class="muted">No recent events.</p>}
      <ol class="events">
        {events
          .slice(0, isExpanded ? Infinity : EVENTS_SHOWN)
          .map(({ atMs, level, name, text, reporters, reporterCount }) => (
            <li>
              <time class="muted">{timeText(atMs)}</time>
              <span class="status" title={name}>
                <Icon severity={SEVERITIES[level] ?? "info"} label={level} />
                <Prose text={text} />
              </span>
              <small>
                {reporterCount > 0 && `logged by ${reporters.join(", ")}`}
                {reporterCount > reporters.length &&
                  ` and ${countText(reporterCount - reporters.length)} more`}
              </small>
            </li>
          ))}
      </ol>
    </Card>
  );
}
