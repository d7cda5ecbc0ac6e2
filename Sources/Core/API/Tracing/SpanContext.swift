import FSEncoding
import FSPrimitives

/// Identifies a span and its trace (W3C Trace Context, section 3.2). It holds no references, so it is cheap to copy.
package struct SpanContext: Hashable, Sendable {
  /// The halves of the trace ID.
  package var traceHigh: UInt64
  package var traceLow: UInt64
  /// Zero stands for the trace itself, as the parent of its root span.
  package var span: UInt64

  package init(traceHigh: UInt64, traceLow: UInt64, span: UInt64) {
    (self.traceHigh, self.traceLow, self.span) = (traceHigh, traceLow, span)
  }

  package init(from reader: inout ByteReader) throws(DecodeError) {
    self.init(traceHigh: try reader.read(), traceLow: try reader.read(), span: try reader.read())
  }

  package func encode(into writer: inout ByteWriter) {
    writer.write(traceHigh)
    writer.write(traceLow)
    writer.write(span)
  }
}

/// The value of a `traceparent` header: the client's span, and whether the client records its trace.
package struct TraceParent: Equatable, Sendable {
  package let context: SpanContext
  package let isSampled: Bool

  private static let length = 55

  /// Parses `VERSION-TRACE-SPAN-FLAGS`, or returns nil if the text is invalid. A later version may have more fields.
  package init?(_ text: some Collection<UInt8>) {
    let bytes = Array(text.prefix(Self.length + 1))
    func number(at start: Int, digits: Int) -> UInt64? {
      var value: UInt64 = 0
      for byte in bytes[start..<start + digits] {
        guard let digit = Hex.value(byte), Hex.digit(digit) == byte else { return nil }
        value = value << 4 | UInt64(digit)
      }
      return value
    }
    let dash = UInt8(ascii: "-")
    guard bytes.count >= Self.length, bytes[2] == dash, bytes[35] == dash, bytes[52] == dash,
      let version = number(at: 0, digits: 2), version != 0xFF,
      bytes.count == Self.length || version > 0 && bytes[Self.length] == dash,
      let high = number(at: 3, digits: 16), let low = number(at: 19, digits: 16), high | low != 0,
      let span = number(at: 36, digits: 16), span != 0, let flags = number(at: 53, digits: 2)
    else { return nil }
    (context, isSampled) = (SpanContext(traceHigh: high, traceLow: low, span: span), flags & 1 == 1)
  }
}

/// Marks a client's request as sampled.
package struct RequestTrace: Equatable, Sendable {
  package var parent: SpanContext
  /// When the first bytes of the request arrived.
  package var receivedAt: Instant

  package init(parent: SpanContext, receivedAt: Instant) { (self.parent, self.receivedAt) = (parent, receivedAt) }
}
