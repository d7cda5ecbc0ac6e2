import FSSQLTypes
import FSVectors

extension CodeFormat {
  /// Returns the code with which an entry of an approximate index ends. Throws 22000 for a value with other dimensions.
  package func code(of value: Datum, _ counter: any WorkCounter) throws -> [UInt8] {
    guard !value.isNull else { return Self.nullCode }
    counter.charge(work: work(elements: value.byteCount / 8))
    let code = metric.isForBits ? code(ofDigits: value.bytes) : value.embedding.withView { self.code(of: $0) }
    guard let code else { throw SQLError(.dataException, "expected \(dimensions) dimensions in an indexed value") }
    return code
  }

  /// Returns nil if the value is null, or codes cannot tell which values are near it.
  package func query(_ value: Datum, confidence: Float, _ counter: any WorkCounter) -> CodeQuery? {
    guard !value.isNull else { return nil }
    counter.charge(work: work(elements: value.byteCount / 8))
    guard !metric.isForBits else { return CodeQuery(digits: value.bytes, self) }
    return value.embedding.withView { CodeQuery($0, self, confidence: confidence) }
  }
}
