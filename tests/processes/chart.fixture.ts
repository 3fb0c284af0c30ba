/** Renders the chart of the installed package, and describes the parts of Kubernetes objects that tests read. */
import { join } from "node:path";
import { installedPackage } from "@kvorum/testkit";
import { parseAllDocuments } from "yaml";
import { output } from "./containers.fixture.ts";

/** The values that every installation needs, named as in docs/kubernetes.md. */
export const REQUIRED = "image.repository=kvorum,passwordSecret=kvorum-password,tls.secret=kvorum-tls";

export interface Probe {
  readonly httpGet: { readonly scheme: string; readonly port: string; readonly path: string };
}

export interface Container {
  readonly image: string;
  readonly args: readonly string[];
  readonly env: readonly {
    readonly name: string;
    readonly value?: string;
    readonly valueFrom?: { readonly fieldRef: { readonly fieldPath: string } };
  }[];
  readonly securityContext: {
    readonly readOnlyRootFilesystem: boolean;
    readonly capabilities: { readonly drop: readonly string[] };
  };
  readonly volumeMounts: readonly {
    readonly name: string;
    readonly mountPath: string;
    readonly readOnly?: true;
  }[];
  readonly ports?: readonly { readonly name: string; readonly containerPort: number }[];
  readonly startupProbe?: Probe;
  readonly livenessProbe?: Probe;
  readonly readinessProbe?: Probe;
  readonly lifecycle?: { readonly preStop: { readonly exec: { readonly command: readonly string[] } } };
}

export interface Volume {
  readonly name: string;
  readonly configMap?: { readonly name: string };
  readonly projected?: {
    readonly defaultMode: number;
    readonly sources: readonly {
      readonly secret: { readonly name: string; readonly items: readonly { key: string; path: string }[] };
    }[];
  };
}

export interface PodTemplate {
  readonly metadata: object;
  readonly spec: {
    readonly securityContext: {
      readonly runAsUser: number;
      readonly runAsGroup: number;
      readonly fsGroup: number;
    };
    readonly containers: readonly [Container];
    readonly volumes: readonly Volume[];
  };
}

export interface Manifest {
  readonly kind: string;
  readonly metadata: { readonly name: string };
  readonly data?: Readonly<Record<string, string>>;
  readonly spec?: { readonly serviceName?: string; readonly template?: PodTemplate };
}

export async function chartFolder(): Promise<string> {
  return join((await installedPackage()).folder, "deploy", "helm", "kvorum");
}

/** The objects of the release `kvorum` in the namespace `kvorum`. `words` are further arguments of `helm template`. */
export function render(...words: string[]): Promise<Manifest[]> {
  return renderAs("kvorum", ...words);
}

export async function renderAs(release: string, ...words: string[]): Promise<Manifest[]> {
  const chart = await chartFolder();
  const text = await output("helm", [
    "template",
    release,
    chart,
    "-n",
    "kvorum",
    "--set",
    REQUIRED,
    ...words,
  ]);
  return parseAllDocuments(text).map((document) => document.toJS() as Manifest);
}

export function ofKind(objects: readonly Manifest[], kind: string): Manifest {
  const found = objects.find((object) => object.kind === kind);
  if (found === undefined) throw new Error(`the chart has no ${kind}`);
  return found;
}
