/** Formats one end of a connection as `HOST:PORT`. A listener on "::" reports IPv4 clients as `::ffff:10.0.0.1`, which is undone here. */
export function socketAddress(host = "", port = 0): string {
  return `${host.replace(/^::ffff:(?=\d+\.)/, "")}:${port}`;
}
