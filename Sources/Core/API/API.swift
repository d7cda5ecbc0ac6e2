// API: the typed requests and replies of a node.
//
// A `Request` carries an `Operation` and a deadline. Its `Reply` has either a result or a `Problem`, which says whether
// the request may be retried. The server translates HTTP and gRPC to these types, and the simulator uses them directly.
// They have no status codes and no URLs. Rows are either encoded (`TypedRead`, `TypedWrite`), or are the JSON that an HTTP
// client sent, which only the shard's leader parses (Docs/Decisions/0050).
//
// This target also has their binary encodings, with which nodes forward requests to each other (Docs/Internals/Formats.md). It
// does not depend on Node.
//
// - ClientLeases/: the calls about the leases of clients, and the keys and records of their table.
// - ComputedWrites/: increments, inserts with generated keys, deletions of ranges, and the batches that have them.
// - Health/: the conditions that lower a cluster's health, and the rules by which a node and `fscluster` find them.
// - Tracing/: the identity of a span, which a request carries, and the spans that a node records.
