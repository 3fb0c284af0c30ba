/** The console's application shell: login, routing, and connection errors. */
import { durationText } from "@kvorum/server/findings/units";
import { type JSX, render } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { type Overview, type Polled, credentials, usePolled } from "./api.ts";
import { ClusterPage } from "./cluster-page.tsx";
import { DevControls } from "./dev-controls.tsx";
import { KeyBrowser } from "./key-browser.tsx";
import { KeyPage } from "./key-page.tsx";
import { MemberPage } from "./member-page.tsx";
import { NamespacesPage } from "./namespaces.tsx";
import { Headline, NamespaceField, type Severity, Status, fieldOf } from "./components.tsx";
import { base64Of, keyLink, namespaceOfLink, parseBytes, parseKeyLink, parseMemberLink } from "./text.ts";

const TABS = { Overview: "#/", Namespaces: "#/namespaces", Keys: "#/keys" };

/** `hasNewLogin` is true if the user has just entered the credentials. */
type Restart = (hasNewLogin: boolean) => void;

/** Each login or logout remounts `Console`, which discards the previous user's data. */
function App(): JSX.Element {
  const [{ count, hasNewLogin }, setStart] = useState({ count: 0, hasNewLogin: false });
  const restart: Restart = (isNew) => setStart({ count: count + 1, hasNewLogin: isNew });
  return <Console key={count} hasNewLogin={hasNewLogin} restart={restart} />;
}

function useFragment(): string {
  const [fragment, setFragment] = useState(location.hash);
  useEffect(() => {
    const onHashChange = (): void => setFragment(location.hash);
    addEventListener("hashchange", onHashChange);
    return () => removeEventListener("hashchange", onHashChange);
  }, []);
  return fragment;
}

function Console({ hasNewLogin, restart }: { hasNewLogin: boolean; restart: Restart }): JSX.Element {
  const polled = usePolled<Overview>("v1/console/overview", ({ refreshMs }) => refreshMs);
  const { data, error } = polled;
  const overview = data !== null && error?.status === 0 ? withoutOwnMember(data) : data;
  const fragment = useFragment();
  const [lookups, setLookups] = useState(0);
  const lookUp = (): void => setLookups(lookups + 1);
  const isForbidden = error?.status === 403;
  const wasAccepted = useRef(!hasNewLogin);
  wasAccepted.current ||= data !== null || isForbidden;
  const headline = headlineOf(polled);
  useEffect(() => {
    document.title = `${headline.severity === "ok" ? "" : "(!) "}${overview?.cluster ?? "console"} · kvorum`;
  }, [headline.severity, overview?.cluster]);
  if (error?.status === 401) return <Login wasAccepted={wasAccepted.current} restart={restart} />;
  const address = parseKeyLink(fragment);
  const member = parseMemberLink(fragment);
  const isBrowser = fragment.startsWith("#/keys");
  const tab =
    address !== null || isBrowser ? "Keys" : fragment === TABS.Namespaces ? "Namespaces" : "Overview";
  const isHome = tab === "Overview" && member === null;
  const isLoading = overview === null && error === null;
  // Browsing keys needs no overview, so a user who may not see one has no problem there.
  const hasProblem = headline.severity !== "ok" && !(tab === "Keys" && (isForbidden || isLoading));
  return (
    <>
      <Header
        overview={overview}
        isLoading={isLoading}
        tab={tab}
        namespace={namespaceOfLink(fragment)}
        lookUp={lookUp}
        restart={restart}
      />
      {/* A change of the user's rights discards all that the page has read. */}
      <main key={isForbidden} class={error !== null && !isForbidden ? "stale" : ""}>
        {(isHome || hasProblem) && <Headline {...headline} />}
        {address !== null && (
          <KeyPage key={fragment} address={address} overview={overview} lookups={lookups} lookUp={lookUp} />
        )}
        {isBrowser && !isLoading && <KeyBrowser fragment={fragment} overview={overview} />}
        {isBrowser && isLoading && <p class="muted">Loading namespaces…</p>}
        {tab === "Namespaces" && overview !== null && <NamespacesPage overview={overview} />}
        {member !== null && overview !== null && (
          <MemberPage key={member} name={member} overview={overview} />
        )}
        {isHome && overview !== null && <ClusterPage overview={overview} />}
      </main>
      {!isLoading && <DevControls />}
    </>
  );
}

/** The latest overview of a member that no longer responds, which would otherwise look healthy in it. */
function withoutOwnMember(overview: Overview): Overview {
  const members = overview.members.map((each) => (each.self ? { ...each, condition: "silent" } : each));
  return { ...overview, members };
}

function headlineOf({ data, error, ageMs }: Polled<Overview>): {
  severity: Severity;
  text: string;
  detail: string;
} {
  const self = data?.members.find((member) => member.self);
  if (error?.status === 403)
    return {
      severity: "warning",
      text: "You do not have permission to view the cluster.",
      detail: `The overview requires the monitoring role (+@monitoring). You may still be able to view keys. The error was: ${error.message}`,
    };
  if (error !== null) {
    const other = data?.members.find((member) => !member.self && member.condition === "serving");
    const detail = [
      data === null ? "" : `The data below is ${durationText(ageMs)} old.`,
      "Reconnecting automatically.",
      other === undefined || error.status !== 0
        ? ""
        : `You can also open the console on another member, such as ${other.name} at ${other.http}.`,
    ];
    return {
      severity: "error",
      text:
        error.status === 0
          ? `${self?.name ?? "The member"}, which serves this page, is not responding.`
          : `Could not load the cluster overview: ${error.message}.`,
      detail: detail.join(" "),
    };
  }
  if (data === null) return { severity: "info", text: "Loading cluster status…", detail: "" };
  const { level, text, detail } = data.health;
  return {
    severity: level,
    text,
    detail: detail || `Reported by ${self?.name ?? "this member"} at topology epoch ${data.epoch}.`,
  };
}

function Brand(): JSX.Element {
  return (
    <a class="brand" href="#/">
      <img src="icon.svg" alt="" width={22} height={22} />
      kvorum
    </a>
  );
}

function Header(props: {
  overview: Overview | null;
  isLoading: boolean;
  tab: keyof typeof TABS;
  /** The namespace that the page shows, if any. */
  namespace: string | undefined;
  lookUp: () => void;
  restart: Restart;
}): JSX.Element {
  const { overview, isLoading, tab, lookUp, restart } = props;
  const names = overview?.namespaces.map(({ name }) => name);
  const current = props.namespace ?? names?.[0] ?? "default";
  const find = (form: HTMLFormElement): void => {
    const namespace = fieldOf(form, "namespace") || current;
    const link = keyLink({ namespace, keyBase64: base64Of(parseBytes(fieldOf(form, "key"))) });
    if (link === location.hash) lookUp();
    else location.hash = link;
  };
  const logOut = (): void => {
    credentials.clear();
    restart(false);
  };
  return (
    <header>
      <Brand />
      <span class="cluster">{overview?.cluster}</span>
      <nav>
        {Object.entries(TABS).map(([name, link]) => (
          <a href={link} aria-current={name === tab}>
            {name}
          </a>
        ))}
      </nav>
      <form
        role="search"
        onSubmit={(event) => {
          event.preventDefault();
          find(event.currentTarget);
        }}
      >
        {!isLoading && names?.length !== 1 && <NamespaceField names={names} value={current} />}
        <input
          name="key"
          aria-label="Key"
          placeholder="Look up a key"
          title="Use \xNN to enter a byte in hexadecimal"
          autocomplete="off"
          spellcheck={false}
          required
        />
        <button>Inspect</button>
      </form>
      {credentials.header() !== null && <button onClick={logOut}>Log out</button>}
    </header>
  );
}

function Login({ wasAccepted, restart }: { wasAccepted: boolean; restart: Restart }): JSX.Element {
  // Rejected credentials are discarded immediately, so that reloading the page does not send them again.
  const [rejectedUser] = useState(credentials.user);
  useEffect(() => {
    credentials.clear();
    document.querySelector<HTMLInputElement>("[name=password]")?.focus();
  }, []);
  return (
    <main class="login">
      <Brand />
      <form
        class="card"
        onSubmit={(event) => {
          event.preventDefault();
          credentials.save(fieldOf(event.currentTarget, "user"), fieldOf(event.currentTarget, "password"));
          restart(true);
        }}
      >
        <h1>Log in</h1>
        <p class="muted">Use the same credentials as for a Redis client.</p>
        <label>
          Username
          <input name="user" defaultValue={rejectedUser ?? "default"} autocomplete="username" required />
        </label>
        <label>
          Password
          <input name="password" type="password" autocomplete="current-password" />
        </label>
        {rejectedUser !== undefined && (
          <p role="alert">
            <Status severity="error">
              {wasAccepted
                ? "Your session has ended, because the user or its password has changed. Log in again."
                : "Incorrect username or password."}
            </Status>
          </p>
        )}
        <button class="primary">Log in</button>
      </form>
    </main>
  );
}

render(<App />, document.body);
