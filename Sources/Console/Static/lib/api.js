// Requests to the public API (Docs/API.md) of the node that served the console.

/** A failed request. `status` is 0 if there was no complete response. */
export class APIError extends Error {
  constructor(status, { detail, code, sqlstate } = {}) {
    super(detail ?? `The request failed with status ${status}.`);
    Object.assign(this, { status, code, sqlstate });
  }
}

const connectionLost = () => new APIError(0, { detail: `The node at ${location.host} is not responding.` });

let session = null;

/** Sets the `authorization` header of later requests, and the function to call when the node rejects it. */
export function authorize(authorization, onRejected) {
  session = { authorization, onRejected };
}

/** Encodes text as UTF-8 with one character per byte, which is what `fetch` needs in headers, and `btoa` too. */
export const byteString = (text) => Array.from(new TextEncoder().encode(text), (b) => String.fromCharCode(b)).join("");

/** Sends a request and returns the successful response. Throws `APIError`. */
async function send(method, path, { body, headers, signal = AbortSignal.timeout(15_000), authorization } = {}) {
  const response = await fetch(path, {
    method,
    signal,
    // The browser must not add a client certificate, or open its own password dialog after status 401.
    credentials: "omit",
    cache: "no-store",
    headers: {
      authorization: authorization ?? session.authorization,
      ...(body && { "content-type": "application/json" }),
      ...headers,
    },
    body: body && JSON.stringify(body),
  }).catch(() => Promise.reject(connectionLost()));
  if (response.ok) return response;
  const error = new APIError(response.status, await response.json().catch(() => ({})));
  if (response.status === 401 && !authorization) session.onRejected(error);
  throw error;
}

export async function requestText(method, path, options) {
  const response = await send(method, path, options);
  return response.text().catch(() => Promise.reject(connectionLost()));
}

/** Returns the JSON of a response. An integer that a double cannot hold becomes a BigInt. */
export async function request(method, path, options) {
  const isLarge = (value, source) =>
    typeof value === "number" && !Number.isSafeInteger(value) && /^-?\d+$/.test(source);
  const text = await requestText(method, path, options);
  return JSON.parse(text || "null", (_, value, { source }) => (isLarge(value, source) ? BigInt(source) : value));
}

export const get = (path, options) => request("GET", path, options);

/**
 * Gets `/v1/nodes/{node}/{report}` for each node ID. Returns `answers` as `{ node, value }`, and `failures` as
 * `{ node, error }`. Throws if no node answers.
 */
export async function getFromNodes(nodes, report) {
  const ask = (node) =>
    get(`/v1/nodes/${encodeURIComponent(node)}/${report}`).then(
      (value) => ({ node, value }),
      (error) => ({ node, error }),
    );
  const results = await Promise.all(nodes.map(ask));
  const failures = results.filter(({ error }) => error);
  if (failures.length === results.length) throw failures[0]?.error ?? connectionLost();
  return { answers: results.filter(({ error }) => !error), failures };
}

/**
 * Runs one of the console's own statements, and returns its rows as objects. Under the system authority, no other
 * role's code runs with the user's rights, and the search path is `pg_catalog`.
 */
export async function query(statement, parameters = [], database = undefined) {
  const body = { statement, parameters, database, authority: "system" };
  const { columns, rows } = await request("POST", "/v1/sql", { body });
  return rows.map((row) => Object.fromEntries(columns.map(({ name }, index) => [name, row[index]])));
}

/**
 * Runs a statement of the user, and returns `{ columns, rows, affected }` with the first `rowsMax` rows. Numbers are
 * `JSON.rawJSON` values, so that they keep all their digits. Further rows are read and dropped, because closing the
 * stream early would roll back a statement that writes.
 */
export async function execute(statement, database, { rowsMax, signal }) {
  const response = await send("POST", "/v1/sql", {
    body: { statement, database },
    headers: { accept: "application/x-ndjson", "fs-timeout-ms": "120000" },
    signal,
  });
  const keepDigits = (_, value, { source }) => (typeof value === "number" ? JSON.rawJSON(source) : value);
  const result = { columns: [], rows: [], affected: null };
  for await (const line of lines(response)) {
    if (line.startsWith("{")) Object.assign(result, JSON.parse(line));
    else if (line && result.rows.length < rowsMax) result.rows.push(JSON.parse(line, keepDigits));
  }
  if (result.affected === null) throw connectionLost();
  return result;
}

/** Yields the lines of a stream. An aborted stream ends with `error: {problem}`, without a line feed. */
async function* lines(response) {
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (;;) {
    const { value, done } = await reader.read().catch(() => ({ done: true }));
    if (done) break;
    const parts = (rest + value).split("\n");
    rest = parts.pop();
    yield* parts;
  }
  if (rest.startsWith("error: ") && rest.endsWith("}")) {
    const problem = JSON.parse(rest.slice("error: ".length));
    throw new APIError(problem.status, problem);
  }
}
