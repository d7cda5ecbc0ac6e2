import FSAPI
import FSPrimitives

/// Encodes spans as an `ExportTraceServiceRequest` (opentelemetry-proto, `collector/trace/v1/trace_service.proto`).
struct OTLPEncoder: Sendable {
  private let resource: [UInt8]

  init(cluster: String, node: NodeID, version: String) {
    let attributes = [
      ("service.name", "filestore"), ("service.namespace", cluster), ("service.instance.id", node.description),
      ("service.version", version),
    ]
    resource = ProtoWriter { for (key, text) in attributes { $0.add(1, Self.attribute(key, .text(text))) } }.bytes
  }

  /// Adding `clockOffset` to an instant, with wraparound, gives nanoseconds since 1970.
  func encode(_ spans: [TraceSpan], clockOffset: UInt64) -> [UInt8] {
    var scopeSpans = ProtoWriter()
    scopeSpans.add(1, ProtoWriter { $0.add(1, "filestored") })
    for span in spans { scopeSpans.add(2, Self.message(span, clockOffset)) }
    var resourceSpans = ProtoWriter()
    resourceSpans.add(1, bytes: resource)
    resourceSpans.add(2, scopeSpans)
    return ProtoWriter { $0.add(1, resourceSpans) }.bytes
  }

  /// Returns `partial_success.rejected_spans` of an `ExportTraceServiceResponse`, or zero if the body has none.
  static func rejectedSpans(in response: [UInt8]) -> UInt64 {
    response.withUnsafeBytes { (try? ProtoMessage(ProtoMessage($0).bytes(1)).unsigned(1)) ?? 0 }
  }

  private static func message(_ span: TraceSpan, _ clockOffset: UInt64) -> ProtoWriter {
    func bytes(_ number: UInt64) -> [UInt8] { withUnsafeBytes(of: number.bigEndian) { Array($0) } }
    let errorStatus: UInt64 = 2
    var message = ProtoWriter()
    message.add(1, bytes: bytes(span.context.traceHigh) + bytes(span.context.traceLow))
    message.add(2, bytes: bytes(span.context.span))
    if span.parent != 0 { message.add(4, bytes: bytes(span.parent)) }
    message.add(5, span.name)
    message.add(6, unsigned: UInt64(span.kind.rawValue))
    message.add(7, fixed: span.start.nanoseconds &+ clockOffset)
    message.add(8, fixed: span.end.nanoseconds &+ clockOffset)
    if span.kind == .server { message.add(9, attribute("db.system.name", .text("filestore"))) }
    for one in span.attributes { message.add(9, attribute(one.key.rawValue, one.value)) }
    if span.isError { message.add(15, ProtoWriter { $0.add(3, unsigned: errorStatus) }) }
    return message
  }

  private static func attribute(_ key: String, _ value: TraceSpan.Value) -> ProtoWriter {
    var (pair, any) = (ProtoWriter(), ProtoWriter())
    switch value {
    case .text(let text): any.add(1, text)
    case .number(let number): any.add(3, unsigned: number)
    }
    pair.add(1, key)
    pair.add(2, any)
    return pair
  }
}
