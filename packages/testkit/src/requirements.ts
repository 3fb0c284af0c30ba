/**
 * The programs and privileges that tests require. A test whose requirement is missing fails and says how to
 * get it, so that a green run never hides a test that did not run. `KVORUM_TEST_WITHOUT=garage,root` asks to
 * skip the tests that need those.
 */
import { spawnSync } from "node:child_process";

/** The system's Python, because that is where Debian installs redis-py. */
export const PYTHON = "/usr/bin/python3";

/** The base of the container image. Tests pull nothing, so it must be in Podman's store. */
export const NODE_IMAGE = process.env["KVORUM_TEST_NODE_IMAGE"] ?? "node:24-slim";

interface Requirement {
  /** A shell command that succeeds if the requirement is met. */
  readonly probe: string;
  readonly advice: string;
  /** Whether `KVORUM_TEST_WITHOUT=root` covers it too. */
  readonly needsRoot?: true;
}

function programs(advice: string, ...names: string[]): Requirement {
  return { probe: names.map((name) => `command -v ${name}`).join(" && "), advice };
}

function debian(packages: string): string {
  return `apt-get install ${packages}`;
}

function condaForge(packages: string): string {
  return `run .ci/install-nightly, or install ${packages} from conda-forge and put it on the PATH`;
}

const REQUIREMENTS = {
  actionlint: programs(condaForge("actionlint"), "actionlint"),
  arm64: {
    probe: '[ "$(node-arm64 --print process.arch)" = arm64 ]',
    advice: "run .ci/install-nightly, which provides node-arm64: Debian's Node.js for Arm under qemu-user",
  },
  cc: programs(debian("gcc libc6-dev"), "cc"),
  chromium: programs(debian("chromium fonts-dejavu-core libnss3-tools"), "chromium", "certutil"),
  containers: {
    // With Podman's older network backend, containers may not resolve each other's names, and a test would
    // hang.
    probe: `[ "$(id -u)" = 0 ] && podman image exists ${NODE_IMAGE} && podman info | grep "networkBackend: netavark"`,
    advice: `be root, ${debian("podman crun netavark aardvark-dns")}, set network_backend = "netavark" under [network] in containers.conf, and podman pull ${NODE_IMAGE}`,
    needsRoot: true,
  },
  coredns: programs(condaForge("coredns"), "coredns"),
  curl: programs(debian("curl"), "curl"),
  "docker-compose": programs(condaForge("docker-compose"), "docker-compose"),
  etcd: programs(condaForge("etcd"), "etcd"),
  garage: programs(condaForge("garage"), "garage"),
  go: programs(debian("golang-go ca-certificates"), "go"),
  haproxy: programs(debian("haproxy"), "haproxy"),
  helm: programs(condaForge("kubernetes-helm"), "helm"),
  java: programs(debian("default-jdk-headless maven"), "javac", "mvn"),
  kubelets: {
    probe:
      "command -v kubelet && command -v kube-proxy && command -v containerd && command -v runc && test -x /usr/lib/cni/ptp && " +
      '[ "$(id -u)" = 0 ] && findmnt -t cgroup2 -O rw && unshare --map-root-user --net nft add table probe',
    advice: `be root on a machine with user namespaces and cgroup v2, ${debian("containerd containernetworking-plugins iproute2 nftables runc")}, and ${condaForge("kubernetes-node")}`,
    needsRoot: true,
  },
  kubernetes: programs(condaForge("kubernetes-server and kubernetes-client"), "kube-apiserver", "kubectl"),
  "loop-devices": {
    probe: `test -x ${PYTHON} && command -v mkfs.ext4 && command -v mkfs.xfs && [ "$(id -u)" = 0 ] && losetup --find`,
    advice: `be root on a machine with loop devices, ext4, and XFS, and ${debian("e2fsprogs mount python3 xfsprogs")}`,
    needsRoot: true,
  },
  "memory-cgroup": {
    probe:
      "test -w /sys/fs/cgroup/memory/cgroup.procs || grep -w memory /sys/fs/cgroup$(sed -n s/^0:://p /proc/self/cgroup)/cgroup.subtree_control",
    advice: "be root, in a control group whose children can limit memory",
    needsRoot: true,
  },
  memtier: programs(
    "install a release of memtier_benchmark, as docs/guides/benchmark.md says",
    "memtier_benchmark",
  ),
  mounts: {
    probe: "unshare --mount mount -t tmpfs none /mnt",
    advice: `be root (in a container: a privileged one), and ${debian("mount util-linux")}`,
    needsRoot: true,
  },
  "network-namespaces": {
    probe:
      "ip netns add kv$$ && trap 'ip netns delete kv$$' EXIT && ip netns exec kv$$ mount --bind /etc/hosts /etc/hosts",
    advice: `be root (in a container: a privileged one), and ${debian("iproute2 mount")}`,
    needsRoot: true,
  },
  nftables: programs(debian("nftables"), "nft"),
  "open-files": { probe: '[ "$(ulimit -n)" -ge 4096 ]', advice: "raise the hard limit: ulimit -n 4096" },
  openssl: programs(debian("openssl"), "openssl"),
  php: {
    probe: `php -r 'new Redis; foreach (["Illuminate/Cache", "Illuminate/Redis", "Symfony/Component/Lock"] as $name) require "$name/autoload.php";'`,
    advice: debian("php-cli php-redis php-illuminate-cache php-illuminate-redis php-symfony-lock"),
  },
  promtool: programs(debian("prometheus"), "promtool"),
  "python-venv": {
    probe: `${PYTHON} -c 'import ensurepip, sys; assert sys.version_info >= (3, 11)'`,
    advice: `${debian("python3-venv")}, for Python 3.11 or newer`,
  },
  "redis-py": { probe: `${PYTHON} -c 'import redis'`, advice: debian("python3-redis") },
  "redis-server": {
    probe: "redis-server --version | grep -F ' v=7.'",
    advice: `${debian("redis-server")}, or install redis-server=7 from conda-forge; replies are compared with Redis 7`,
  },
  "redis-server-8": programs(`${condaForge("redis-server=8")} as redis-server-8`, "redis-server-8"),
  "redis-tools": programs(debian("redis-tools"), "redis-cli", "redis-benchmark"),
  ruby: {
    probe: "ruby -r active_support -r redis -e 0",
    advice: debian("ruby ruby-activesupport ruby-redis"),
  },
  strace: { probe: "strace -o /dev/null true", advice: `${debian("strace")}, and allow ptrace` },
  systemd: programs(debian("systemd"), "systemd-analyze"),
  "tap-devices": {
    probe: `test -x ${PYTHON} && unshare --net ip tuntap add probe mode tap`,
    advice: `be root on a machine with /dev/net/tun, and ${debian("iproute2 python3")}`,
    needsRoot: true,
  },
  "valkey-server-9": programs(`${condaForge("valkey-server=9")} as valkey-server-9`, "valkey-server-9"),
  volumes: {
    probe: "test -w /dev/fuse && test -w /dev/loop-control && command -v mkfs.ext4",
    advice: `be root on a machine with FUSE and loop devices, and ${debian("e2fsprogs mount")}`,
    needsRoot: true,
  },
  ycsb: {
    probe: 'command -v java && test -x "$YCSB_HOME/bin/ycsb.sh"',
    advice: `${debian("default-jdk-headless")}, unpack the release of YCSB that docs/guides/benchmark.md names, and set YCSB_HOME`,
  },
} satisfies Record<string, Requirement>;

type Name = keyof typeof REQUIREMENTS;

/**
 * Returns the options of a test or suite that needs `names`: `test("…", needs("garage"), …)`. Throws if one
 * is missing, unless `KVORUM_TEST_WITHOUT` asks to skip the test.
 */
export function needs(...names: Name[]): { readonly skip: boolean } {
  const without = (process.env["KVORUM_TEST_WITHOUT"] ?? "").split(",").filter((name) => name !== "");
  const known = ["root", ...Object.keys(REQUIREMENTS)];
  const unknown = without.find((name) => !known.includes(name));
  if (unknown !== undefined)
    throw new Error(`KVORUM_TEST_WITHOUT names "${unknown}", which is none of: ${known.join(", ")}`);
  const needed = names.map((name): Requirement & { name: Name } => ({ name, ...REQUIREMENTS[name] }));
  if (needed.some(({ name, needsRoot }) => without.includes(name) || (needsRoot && without.includes("root"))))
    return { skip: true };
  const missing = needed.find(({ probe }) => spawnSync("/bin/sh", ["-c", probe]).status !== 0);
  if (missing === undefined) return { skip: false };
  const { name, advice } = missing;
  throw new Error(
    `A test needs ${name}, which this machine lacks. To get it: ${advice}. To skip such tests, set KVORUM_TEST_WITHOUT=${name}.`,
  );
}
