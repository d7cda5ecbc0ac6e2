import FSPrimitives

/// One timed step of a traced request, as in OpenTelemetry's data model.
///
/// Invariant: a span holds no keys, row data, SQL text or credentials. Its strings are constants, error codes, and the
/// names of nodes and existing tables.
package struct TraceSpan: Equatable, Sendable {
  /// The raw values are those of OTLP's `SpanKind`.
  package enum Kind: UInt8, Sendable { case `internal` = 1, server, client }

  /// The raw values are the exported keys.
  package enum Key: String, Sendable {
    case table = "db.collection.name"
    case statusCode = "db.response.status_code"
    case shard = "filestore.shard"
    case logIndex = "filestore.log.index"
    case peer = "filestore.peer"
    case role = "filestore.role"
  }

  package enum Value: Equatable, Sendable {
    case text(String)
    case number(UInt64)
  }

  package struct Attribute: Equatable, Sendable {
    package let key: Key
    package let value: Value
  }

  package let name: String
  package let kind: Kind
  package let context: SpanContext
  /// The ID of the parent span, or zero for a root span.
  package let parent: UInt64
  package let start: Instant
  package var end: Instant
  package private(set) var attributes: [Attribute] = []
  package var isError = false

  /// Starts a span. `id` must be random.
  package init(_ name: String, _ kind: Kind = .internal, id: UInt64, under parent: SpanContext, at start: Instant) {
    (self.name, self.kind, self.parent, self.start, end) = (name, kind, parent.span, start, start)
    context = SpanContext(traceHigh: parent.traceHigh, traceLow: parent.traceLow, span: max(id, 1))
  }

  package mutating func set(_ key: Key, _ value: Value) {
    attributes.removeAll { $0.key == key }
    attributes.append(Attribute(key: key, value: value))
  }
}
