/** Locates Cassandra's published jars. Maven downloads them once, into its local repository. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { BenchFailure } from "../processes/failure.ts";
import { firstLineOf, requirePrograms, runProgram } from "../processes/run-program.ts";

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

/** Returns the paths of the jars. `dir` is a scratch directory for Maven. */
export async function cassandraJars(dir: string): Promise<string[]> {
  requirePrograms("openjdk-17-jre-headless maven", "java", "mvn");
  const [, version = ""] = /^\S+ ([0-9]+)/.exec(firstLineOf("java", ["--version"]) ?? "") ?? [];
  if (!JAVA_VERSIONS.includes(version))
    throw new BenchFailure("MISSING", `Cassandra needs Java ${JAVA_VERSIONS.join(" or ")}`);
  const pom = join(dir, "pom.xml");
  const list = join(dir, "classpath");
  writeFileSync(pom, POM);
  await runProgram("mvn", ["-B", "-q", "-f", pom, GOAL, `-Dmdep.outputFile=${list}`]);
  return readFileSync(list, "utf8").trim().split(":");
}
