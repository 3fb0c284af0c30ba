/** Checks that the configuration documents match the schema, and that their examples are valid. */
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";
import * as z from "zod";
import { checkConfig, parseConfig } from "./parse-config.ts";
import { configSchema } from "./schema.ts";

const docs = fileURLToPath(new URL("../../../../docs/", import.meta.url));

/** The keys in each table of docs/reference/configuration.md. All other keys belong in the table "member". */
const TABLES = Object.entries({
  cluster: /^(cluster|members|namespaces|partitions|maxFallbacks)\b/,
  tls: /^tls\./,
  memory: /^memoryBytes$/,
  limits: /^limits\./,
  clients: /^clients\./,
});

const UNITS = [
  [/Bytes/, { PiB: 2 ** 50, TiB: 2 ** 40, GiB: 2 ** 30, MiB: 2 ** 20, KiB: 2 ** 10 }],
  [/Ms/, { d: 86_400_000, h: 3_600_000, min: 60_000, s: 1_000, ms: 1 }],
] as const;

interface Row {
  readonly key: string;
  readonly initial: string;
  readonly values: string;
  readonly description: string;
}

function rowsOf(key: string, schema: z.core.$ZodType, initial = "required", inherited = ""): Row[] {
  const description = z.globalRegistry.get(schema)?.description ?? inherited;
  if (schema instanceof z.ZodOptional) return rowsOf(key, schema.unwrap(), "unset", description);
  if (schema instanceof z.ZodDefault || schema instanceof z.ZodPrefault)
    return rowsOf(key, schema.unwrap(), valueText(key, schema.def.defaultValue), description);
  if (schema instanceof z.ZodObject) {
    const fields = Object.entries<z.core.$ZodType>(schema.shape);
    return fields.flatMap(([name, inner]) => rowsOf(key === "" ? name : `${key}.${name}`, inner));
  }
  const hasFields = schema instanceof z.ZodArray && schema.element instanceof z.ZodObject;
  const row = { key, initial, values: allowedText(key, schema), description };
  return hasFields ? [row, ...rowsOf(`${key}[]`, schema.element)] : [row];
}

function allowedText(key: string, schema: z.core.$ZodType): string {
  if (schema instanceof z.ZodArray) {
    const { minItems = 0, maxItems } = z.toJSONSchema(schema, { io: "input", unrepresentable: "any" });
    return `${minItems} to ${valueText(key, maxItems)} items`;
  }
  if (schema instanceof z.ZodNumber)
    return `${valueText(key, schema.minValue)} to ${valueText(key, schema.maxValue)}`;
  if (schema instanceof z.ZodBoolean) return "true, false";
  if (schema instanceof z.ZodEnum) return schema.options.map(String).join(", ");
  if (schema instanceof z.ZodRecord) return "member: `HOST:PORT`";
  if (schema instanceof z.ZodPipe) return "`HOST:PORT`";
  if (schema instanceof z.ZodUnion && schema.options[0] instanceof z.ZodNumber)
    return `${allowedText(key, schema.options[0])}, or auto`;
  if (schema instanceof z.ZodUnion)
    return schema.options[0] instanceof z.ZodIPv4 ? "IP address" : "name or ID";
  if (schema instanceof z.ZodString) return schema.format === "regex" ? "name" : "path";
  throw new Error(`cannot describe the type of ${key}`);
}

/** Formats a default or a bound. Sizes and durations use the largest unit that divides them evenly. */
function valueText(key: string, value: unknown): string {
  if (typeof value === "string" || typeof value === "boolean") return String(value);
  if (typeof value !== "number") return "empty";
  const units = Object.entries<number>(UNITS.find(([pattern]) => pattern.test(key))?.[1] ?? {});
  const [unit, size] = units.find(([, each]) => value > 0 && value % each === 0) ?? ["", 1];
  return `${(value / size).toLocaleString("en-US")} ${unit}`.trim();
}

function tableText(table: string): string {
  const lines = rowsOf("", configSchema)
    .filter(({ key }) => (TABLES.find(([, keys]) => keys.test(key))?.[0] ?? "member") === table)
    .map(
      ({ key, initial, values, description }) => `| \`${key}\` | ${initial} | ${values} | ${description} |\n`,
    );
  return `<!-- generated: ${table} -->\n\n| Setting | Default | Values | Description |\n| - | - | - | - |\n${lines.join("")}`;
}

test("docs/reference/configuration.md matches the declared settings (update it with npm run settings)", () => {
  const path = `${docs}reference/configuration.md`;
  const generated = readFileSync(path, "utf8").replaceAll(
    /<!-- generated: (\w+) -->\n\n(?:\|.*\n)+/g,
    (_, table: string) => tableText(table),
  );
  if (process.env["KVORUM_RECORD_SETTINGS"] === "1") writeFileSync(path, generated);
  const padding = /([ -])\1+/g;
  expect(readFileSync(path, "utf8").replaceAll(padding, "$1")).toBe(generated.replaceAll(padding, "$1"));
  const undocumented = rowsOf("", configSchema).filter(
    ({ key, description }) => description === "" || !generated.includes(`\n| \`${key}\` |`),
  );
  expect(undocumented).toEqual([]);
});

test("docs/examples/kvorum.yaml is valid for each of its members", () => {
  const text = readFileSync(`${docs}examples/kvorum.yaml`, "utf8");
  for (const [id, name] of [
    [1, "apple"],
    [2, "pear"],
    [3, "plum"],
  ] as const) {
    const self = { member: name, source: "--self" };
    const config = parseConfig({ source: "kvorum.yaml", text, baseDir: "/", self });
    expect(config).toMatchObject({ self: id, dir: "/var/lib/kvorum", log: { level: "warn" } });
    expect(config.listen.http).toEqual({ host: "0.0.0.0", port: 7501 });
    expect(config.topology.namespaces.map((namespace) => namespace.name)).toEqual(["default", "carts"]);
  }
});

test("every example configuration in the documentation is valid", () => {
  const files = readdirSync(docs, { recursive: true, encoding: "utf8" })
    .filter((name) => name.endsWith(".md"))
    .map((name) => `${docs}${name}`);
  const readme = `${docs}../README.md`;
  expect(existsSync(readme)).toBe(true);
  let used = 0;
  for (const file of [...files, readme]) {
    for (const [, text = ""] of readFileSync(file, "utf8").matchAll(/```yaml\n([^]*?)```/g)) {
      if (!text.includes("members:")) continue;
      checkConfig({ source: file, text, baseDir: "/" });
      used++;
    }
  }
  expect(used).toBeGreaterThan(0);
});
