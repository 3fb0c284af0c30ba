/**
 * The shell script that installs one member on its machine (ADR 78). The script contains the member's files, and is piped through
 * ssh, so no copy of a secret stays behind.
 */

export interface MemberFiles {
  readonly cluster: string;
  readonly name: string;
  readonly config: string;
  readonly httpPort: number;
  readonly password: string;
  readonly ca: string;
  readonly cert: string;
  readonly key: string;
}

/** The part of the script that is the same for all members. */
const PREAMBLE = `set -eu
# Node.js must be where systemd looks for it.
PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
program=/opt/kvorum/lib/node_modules/kvorum
etc=/etc/kvorum

fail() {
  echo "kvorum: $1" >&2
  exit 4
}

# put PATH OWNER MODE TEXT replaces a file at once, because a running member may be reading it.
put() {
  (umask 077 && printf %s "$4" >"$1.new")
  chown "$2:$2" "$1.new"
  chmod "$3" "$1.new"
  if [ "$1" = $etc/kvorum.yaml ] && [ -e "$1" ] && [ "$(cat "$1")" != "$(cat "$1.new")" ]; then
    cp -p "$1" "$1.old"
    echo "$1 has changed, and takes effect when the member restarts; the former file is $1.old"
  fi
  sync "$1.new"
  mv "$1.new" "$1"
  sync "\${1%/*}"
}

# An installed release stays as it is: an upgrade needs a rolling restart. The script names no release, because it is also used
# after upgrades, to replace a lost machine.
install_program() {
  if [ ! -x /opt/kvorum/bin/kvorum ]; then
    set -- ./kvorum-[0-9]*.tgz
    [ -e "$1" ] || fail "no package kvorum-VERSION.tgz is in $PWD; copy the one that the cluster runs there, and run this again"
    [ $# = 1 ] || fail "several packages are in $PWD ($*); keep only the one that the cluster runs, and run this again"
    npm install --global --offline --ignore-scripts --loglevel error --prefix /opt/kvorum "$1" >/dev/null
  fi
  cd /
  /opt/kvorum/bin/kvorum --version >/dev/null
  node -e "require('$program/node_modules/rocksdb-native')" 2>/dev/null ||
    fail "the storage engine needs libatomic1 (Fedora: libatomic) and glibc 2.34 or newer; install them, and run this again"
  id kvorum >/dev/null 2>&1 || useradd --system --user-group --home-dir /var/lib/kvorum --shell /usr/sbin/nologin kvorum
  [ -e /usr/local/bin/kvorum ] || ln -sf /opt/kvorum/bin/kvorum /usr/local/bin/kvorum
}

# await_member PORT CERTIFICATE ends when the member answers. systemd reports a start as good even if the process dies at once.
await_member() {
  for _ in $(seq 120); do
    KVORUM_HEALTH_PORT=$1 KVORUM_CERT=$2.pem KVORUM_KEY=$2.key node $program/deploy/healthcheck.mjs 2>/dev/null && return
    systemctl is-failed --quiet kvorum && break
    sleep 1
  done
  journalctl -u kvorum -o cat -n 5 --no-pager >&2 || true
  fail "the member does not start, and the end of its log is above; remove the cause, and run this again"
}
`;

export function installerText({
  cluster,
  name,
  config,
  httpPort,
  password,
  ca,
  cert,
  key,
}: MemberFiles): string {
  const authorities = signaturesOf(ca).map((line) => `-e ${quoted(line)}`);
  return `#!/bin/sh
# Installs and starts the member ${name} of the kvorum cluster ${cluster}. Made by kvorum setup; run it as root.
# Keep this file secret: it contains the password and the member's private key.
${PREAMBLE}
main() {
  umask 022
  [ "$(id -u)" = 0 ] || fail "this needs root; log in as root, or use: ssh MACHINE sudo sh <${name}.sh"
  for tool in node npm systemctl useradd setpriv; do
    command -v $tool >/dev/null || fail "$tool is not in $PATH; install it, and run this again"
  done
  case "$(readlink -f "$(command -v node)")" in /home/* | /root/* | /tmp/*)
    fail "node is a link into a home directory or /tmp, which the service may not read; install Node.js for the whole machine"
  esac
  if [ -e $etc/certs/ca.pem ]; then
    grep -qF ${authorities.join(" ")} $etc/certs/ca.pem ||
      fail "this machine has a member of another cluster or authority; nothing was changed; run kvorum setup where you first ran it"
    [ -e $etc/certs/${name}.pem ] ||
      fail "this machine has another member than ${name}; nothing was changed; run the script that has its name"
  fi

  install_program
  mkdir -p $etc/certs
  put $etc/kvorum.yaml root 644 ${quoted(config)}
  put $etc/password kvorum 600 ${quoted(password)}
  put $etc/certs/${name}.key kvorum 600 ${quoted(key)}
  put $etc/certs/${name}.pem root 644 ${quoted(cert)}
  put $etc/certs/ca.pem root 644 ${quoted(ca)}
  install -m 644 $program/docs/examples/kvorum.service /etc/systemd/system/kvorum.service

  setpriv --reuid kvorum --regid kvorum --clear-groups /opt/kvorum/bin/kvorum config check $etc/kvorum.yaml
  systemctl daemon-reload
  systemctl reset-failed kvorum 2>/dev/null || true
  systemctl enable --now kvorum
  await_member ${httpPort} $etc/certs/${name}
  echo "${name} is installed, and runs; its log: journalctl -u kvorum -o cat"
}

# The script arrives on standard input. Nothing runs before all of it has arrived, and no command can read from it.
main </dev/null
`;
}

/** The last full line of each certificate in `pem`. That line is a part of the signature, so it identifies the certificate. */
function signaturesOf(pem: string): string[] {
  const certificates = pem.match(/-----BEGIN CERTIFICATE-----[^-]+/g) ?? [];
  return certificates.flatMap((each) => each.trim().split(/\s+/).at(-2) ?? []);
}

function quoted(text: string): string {
  return `'${text.replaceAll("'", String.raw`'\''`)}'`;
}
