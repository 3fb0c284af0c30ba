/** Locates Cassandra's published jars. Maven downloads them once, into its local repository. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { stripVTControlCharacters } from "node:util";
import { firstLineOf, runProgram } from "../processes/run-program.ts";

export const CASSANDRA_VERSION = "5.0.9";
/** The Java versions that `CASSANDRA_VERSION` supports. */
const JAVA_VERSIONS = ["11", "17"];

const GOAL = "org.apache.maven.plugins:maven-dependency-plugin:3.8.1:build-classpath";
const POM = `<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>kvorum</groupId>
  <artifactId>bench</artifactId>
  <version>0</version>
  <dependencies>
    <dependency>
      <groupId>org.apache.cassandra</groupId>
      <artifactId>cassandra-all</artifactId>
      <version>${CASSANDRA_VERSION}</version>
    </dependency>
  </dependencies>
</project>
`;

/** Whether the installed Java can run Cassandra. `line` is the first line of `java --version`, or null without Java. */
export function runsCassandra(line: string | null): boolean {
  return JAVA_VERSIONS.includes(/^\S+ ([0-9]+)/.exec(line ?? "")?.[1] ?? "");
}

/** Returns the paths of the jars, or the reason why they are unavailable. `dir` is a scratch directory for Maven. */
export async function cassandraJars(dir: string): Promise<{ jars: string[] } | { missing: string }> {
  if (!runsCassandra(firstLineOf("java", ["--version"])) || firstLineOf("mvn", ["--version"]) === null) {
    const java = `java (${JAVA_VERSIONS.join(" or ")})`;
    return { missing: `${java} or mvn not found; apt-get install openjdk-17-jre-headless maven` };
  }
  const pom = join(dir, "pom.xml");
  const list = join(dir, "classpath");
  writeFileSync(pom, POM);
  const { code, out, err } = await runProgram("mvn", [
    "-B",
    "-q",
    "-f",
    pom,
    GOAL,
    `-Dmdep.outputFile=${list}`,
  ]);
  if (code === 0) return { jars: readFileSync(list, "utf8").trim().split(":") };
  const [why = ""] = stripVTControlCharacters(out + err).split("\n");
  return { missing: `mvn could not fetch Cassandra ${CASSANDRA_VERSION}: ${why}` };
}
