// Finds the mutations of core, the server, and the restore commands. There are four kinds:
// - condition: an operand of `&&` becomes true, and an operand of `||` false. The condition of an `if` that
//   only leaves early becomes false; that of any other `if`, and of `?:`, becomes true.
// - operator: a comparison moves its boundary, arithmetic is reversed, and `min` and `max` or `some` and
//   `every` are exchanged.
// - constant: a number is off by one, a boolean is negated, and a named number is doubled in one of its uses.
// - sync: a write is not synced, or its callback runs before the sync.
// Assertions are left out, because removing one changes nothing while it holds. So are checks for null that
// the compiler demands, and code outside functions, which has already run when a mutation is switched on.
import { createHash } from "node:crypto";
import { readFileSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { Visitor, parseSync } from "oxc-parser";

export const ROOT = fileURLToPath(new URL("../..", import.meta.url));
export const KINDS = /** @type {const} */ (["condition", "operator", "constant", "sync"]);

const FOLDERS = ["packages/core/src", "packages/backup/src", "packages/server/src"];
const FILES = ["restore", "undo", "undoer"].map((name) => `packages/cli/src/transfer/${name}.ts`);
const EXITS = new Set(["ReturnStatement", "ContinueStatement", "BreakStatement", "ThrowStatement"]);
const OPPOSITES = new Map(
  ["< <=", "> >=", "+ -", "* /", "min max", "floor ceil", "some every"].flatMap((pair) => {
    const [a = "", b = ""] = pair.split(" ");
    return [
      [a, b],
      [b, a],
    ];
  }),
);
/** Statements that sync and take no callback. */
const SYNC_STATEMENT =
  /^(await |yield\* )?([\w#.]+\.)?(f(data)?syncSync|syncDirectory|sync|engineFlush)\([^,]*\)$/;
/** Methods that call back when their write is on disk. */
const SAVES = /\.#?(save|persist|put$)\w*$/;

/**
 * @typedef {object} Mutation
 * @property {string} name File, function and code. It has no line number, so that it outlasts changes
 * elsewhere.
 * @property {string} key A short hash of the name.
 * @property {(typeof KINDS)[number]} kind
 * @property {string} change What the code becomes, for the report.
 * @property {string} file
 * @property {number} line
 * @property {Edit[]} edits
 *
 * @typedef {[start: number, end: number, code: string]} Edit `$.name(` in the code calls that function of
 * `switches.mjs`.
 * @typedef {import("oxc-parser").Span} Span
 * @typedef {(kind: Mutation["kind"], node: Span, change: string, edits: Edit[]) => void} Add
 */

/** @param {string} text */
export function hashOf(text) {
  return createHash("sha1").update(text).digest("hex").slice(0, 8);
}

/** @param {(file: string) => boolean} isWanted @returns {Mutation[]} */
export function allMutations(isWanted = () => true) {
  const files = FOLDERS.flatMap((folder) =>
    readdirSync(join(ROOT, folder), { recursive: true, encoding: "utf8" })
      .filter((name) => /^[\w/-]+\.ts$/.test(name))
      .map((name) => `${folder}/${name}`),
  );
  return [...files.toSorted(), ...FILES]
    .filter((file) => isWanted(file))
    .flatMap((file) => mutationsIn(file, readFileSync(join(ROOT, file), "utf8")));
}

/** @param {Span} node @param {string} before @returns {Edit[]} */
function around({ start, end }, before, after = ")") {
  return [
    [start, start, before],
    [end, end, after],
  ];
}

/** @param {string} text @param {Add} add @returns {import("oxc-parser").VisitorObject} */
function conditions(text, add) {
  /** @param {import("oxc-parser").Expression} node @param {boolean} value */
  const fix = (node, value) => {
    const nullCheck = new RegExp(`\\s${value ? "!==" : "==="}\\s+(null|undefined)$`);
    const isCompound = node.type === "LogicalExpression" && node.operator !== "??";
    if (!isCompound && !nullCheck.test(text.slice(node.start, node.end)))
      add("condition", node, String(value), around(node, `$.condition(${value}, `));
  };
  return {
    IfStatement({ test, consequent, alternate }) {
      const last = consequent.type === "BlockStatement" ? consequent.body.at(-1) : consequent;
      fix(test, alternate !== null || !EXITS.has(last?.type ?? ""));
    },
    ConditionalExpression: ({ test }) => fix(test, true),
    LogicalExpression({ left, right, operator }) {
      if (operator !== "??") for (const operand of [left, right]) fix(operand, operator === "&&");
    },
  };
}

/** @param {string} text @param {Add} add @returns {import("oxc-parser").VisitorObject} */
function operators(text, add) {
  return {
    BinaryExpression(node) {
      const { left, right, operator } = node;
      const other = OPPOSITES.get(operator);
      const isText = [left, right].some(({ start, end }) => /^["'`]|["'`]$/.test(text.slice(start, end)));
      if (other === undefined || isText) return;
      const at = text.indexOf(` ${operator}`, left.end) + 1;
      const call = around(node, `$.operator("${operator}", "${other}", `);
      add("operator", node, other, [...call, [at, at + operator.length, ","]]);
    },
    MemberExpression(node) {
      const { start, end } = node.property;
      const name = text.slice(start, end);
      const other = OPPOSITES.get(name);
      if (other === undefined || text[end] !== "(") return;
      add("operator", node, other, [
        [node.optional ? start : start - 1, end, `[$.value("${other}", "${name}")]`],
      ]);
    },
  };
}

/** @param {string} text @param {Add} add @returns {import("oxc-parser").VisitorObject} */
function constants(text, add) {
  /** @param {Mutation["kind"]} kind @param {Span} node @param {string} other */
  const replace = (kind, node, other) => add(kind, node, other, around(node, `$.value(${other}, `));
  return {
    Literal(node) {
      const { value } = node;
      if (typeof value === "number") replace("constant", node, String(value === 1 ? 0 : value + 1));
      else if (typeof value === "boolean") replace("constant", node, String(!value));
      else if (value === "fsync") replace("sync", node, '"os"');
    },
    Identifier(node) {
      if (!/^[A-Z][A-Z_]+$/.test(node.name)) return;
      if (text.includes(`const ${node.name} = "fsync"`)) replace("sync", node, '"os"');
      else if (new RegExp(`^(export )?const ${node.name} = [1-9][\\d_]*[ ;]`, "m").test(text))
        replace("constant", node, `2 * ${node.name}`);
    },
  };
}

/** @param {string} text @param {Add} add @returns {import("oxc-parser").VisitorObject} */
function syncs(text, add) {
  return {
    ExpressionStatement({ expression }) {
      if (SYNC_STATEMENT.test(text.slice(expression.start, expression.end)))
        add("sync", expression, "skipped", around(expression, "$.value(false, true) && ("));
    },
    CallExpression(node) {
      const callee = text.slice(node.callee.start, node.callee.end);
      const callback = node.arguments.find(({ start, end }, index) => {
        const code = text.slice(start, end);
        if (callee.endsWith(".put"))
          return index === 2 && node.arguments.length === 3 && /^this$|onDurable/.test(code);
        return /^(\(\) =>(?! undefined)|(ended|done|then|on[A-Z]\w+)$)/.test(code);
      });
      if (callback === undefined || !SAVES.test(callee)) return;
      const edits = [...around(node, "$.callEarly("), ...around(callback, "$.callback(")];
      add("sync", node.callee, "calls back before the sync", edits);
    },
  };
}

/** @param {string} file @param {string} text @returns {Mutation[]} */
export function mutationsIn(file, text) {
  /** @type {Mutation[]} */
  const mutations = [];
  /** @type {string[]} */
  const functions = [];
  /** @type {Map<string, number>} */
  const counts = new Map();
  let [skippedEnd, functionEnd] = [0, 0];
  const skip = (/** @type {Span} */ { end }) => void (skippedEnd = Math.max(skippedEnd, end));
  const enter = (/** @type {Span} */ { end }) => void (functionEnd = Math.max(functionEnd, end));
  /** @type {Add} */
  const add = (kind, { start, end }, change, edits) => {
    if (start < skippedEnd || start >= functionEnd) return;
    const code =
      text.slice(start, end).replaceAll(/\s+/g, " ") + (kind === "condition" ? "" : ` -> ${change}`);
    const plain = `${file.replace(/^packages\/\w+\/src\//, "")}: ${functions.at(-1) ?? "module"}: ${code}`;
    const count = (counts.get(plain) ?? 0) + 1;
    counts.set(plain, count);
    const name = count === 1 ? plain : `${plain} (${count})`;
    const line = text.slice(0, start).split("\n").length;
    mutations.push({ name, key: hashOf(name), kind, change, file, line, edits });
  };
  new Visitor({
    FunctionDeclaration(node) {
      functions.push(node.id?.name ?? "");
      enter(node);
    },
    "FunctionDeclaration:exit": () => void functions.pop(),
    MethodDefinition: ({ key }) => void functions.push(text.slice(key.start, key.end)),
    "MethodDefinition:exit": () => void functions.pop(),
    FunctionExpression: enter,
    ArrowFunctionExpression: enter,
    ClassBody: enter,
    TSLiteralType: skip,
    TSTypeQuery: skip,
    Property: ({ key }) => skip(key),
    ...conditions(text, add),
    ...operators(text, add),
    ...constants(text, add),
    ...syncs(text, add),
    CallExpression(node) {
      if (node.callee.type === "Identifier" && node.callee.name.startsWith("assert")) skip(node);
      else syncs(text, add).CallExpression?.(node);
    },
  }).visit(parseSync(file, text, { preserveParens: false }).program);
  return mutations;
}

/**
 * Passes the mutated expressions of `file` through `switches.mjs`, each with its index in `mutations`. So the
 * code is compiled once, and any mutation can be switched on while it runs (mutant schemata: Untch, Offutt
 * and Harrold, 1993). Loops count their iterations, because nothing else could end a loop that a mutation
 * makes endless.
 * @param {readonly Mutation[]} mutations @param {string} file @param {string} text
 */
export function instrumented(mutations, file, text) {
  const edits = mutations.flatMap((mutation, index) => {
    if (mutation.file !== file) return [];
    // Of several calls that open at one position, the widest must come first. A condition encloses the
    // operator in it.
    const width = (mutation.edits[1]?.[1] ?? 0) + (mutation.kind === "condition" ? 0.5 : 0);
    return mutation.edits.map(([start, end, code]) => ({
      start,
      end,
      rank: start < end ? -1 : width,
      code: code.replace(/\$\.(\w+)\(/, `kvorumSwitches.$1(${index}, `),
    }));
  });
  const isMutated = edits.length > 0;
  const count = (/** @type {{ body: Span }} */ { body: { start } }) =>
    void edits.push({ start, end: start, rank: text.length, code: "if (kvorumSwitches.step()); else " });
  new Visitor({
    WhileStatement: count,
    DoWhileStatement: count,
    ForStatement: (loop) => (isMutated || loop.test === null ? count(loop) : undefined),
  }).visit(parseSync(file, text).program);
  return edits
    .toSorted((a, b) => b.start - a.start || a.rank - b.rank)
    .reduce((result, { start, end, code }) => result.slice(0, start) + code + result.slice(end), text);
}
