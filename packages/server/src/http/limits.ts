/** Limits of the HTTP frontend, stricter than Node's defaults. */
export interface HttpLimits {
  /** Connections beyond this number are closed immediately. */
  readonly connectionsMax: number;
  /** Time allowed for a request's headers to arrive, from the connect or from the previous request. */
  readonly headersMs: number;
  /** Time allowed for the whole request to arrive. */
  readonly requestMs: number;
  /** Keep-alive timeout: how long a connection may be idle between requests. */
  readonly idleMs: number;
  /** Socket inactivity timeout, which applies in any state of the connection. */
  readonly silentMs: number;
  /** How often Node checks connections against `headersMs` and `requestMs`. */
  readonly lookEveryMs: number;
  readonly requestsPerConnectionMax: number;
  readonly headerBytesMax: number;
  readonly headersMax: number;
  /** How long the `/metrics` response is cached, so that frequent scraping adds no work. */
  readonly metricsKeptMs: number;
}

export const HTTP_LIMITS: HttpLimits = {
  connectionsMax: 256,
  headersMs: 5_000,
  requestMs: 10_000,
  idleMs: 5_000,
  silentMs: 30_000,
  lookEveryMs: 1_000,
  requestsPerConnectionMax: 1_000,
  headerBytesMax: 8 * 1024,
  headersMax: 64,
  metricsKeptMs: 200,
};
