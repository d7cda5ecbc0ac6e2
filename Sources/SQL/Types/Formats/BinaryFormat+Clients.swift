// A stored infinite interval has one more byte than a finite one, so that it differs from the extreme finite intervals. PostgreSQL's
// protocol has no such byte. There, the extreme values are the infinities (Docs/Decisions/0227).

extension BinaryFormat {
  static let infinityMark: UInt8 = 1

  /// Like `append`, for a value that leaves the cluster.
  package static func send(_ value: Datum, as type: SQLType, to out: inout [UInt8]) throws {
    guard type.mayContainIntervals else { return try append(value, as: type, to: &out) }
    try append(mappingIntervals(in: value, of: type) { .interval($0.asFinite) }, as: type, to: &out)
  }

  /// Like `parse`, for a value from outside the cluster.
  package static func receive(_ bytes: UnsafeRawBufferPointer, as type: SQLType) throws
    -> Datum
  {
    let value = try parse(untrusted: bytes, as: type)
    guard type.mayContainIntervals else { return value }
    return try mappingIntervals(in: value, of: type) { .interval($0.asInfinite) }
  }

  private static func mappingIntervals(in value: Datum, of type: SQLType, _ map: (Interval) throws -> Datum) throws
    -> Datum
  {
    guard type.mayContainIntervals else { return value }
    try StackGuard.check()
    switch value {
    case .interval(let interval): return try map(interval)
    case .array(var array) where array.elementType.mayContainIntervals:
      try array.convertElements { [element = array.elementType] in try mappingIntervals(in: $0, of: element, map) }
      return .array(array)
    case .record(let record):
      let values = try zip(record.values, record.fields).map { try mappingIntervals(in: $0, of: $1.type, map) }
      return .record(try Record(record.fields, values))
    case .ranges(let list):
      guard let subtype = type.rangeSubtype, subtype.mayContainIntervals else { return value }
      return .ranges(try list.mappingBounds(as: type) { try mappingIntervals(in: $0, of: subtype, map) })
    default: return value
    }
  }
}

extension SQLType {
  @inline(__always) fileprivate var mayContainIntervals: Bool {
    let intervalArray: OID = 1_187
    let recordArray: OID = 2_287
    return self == .interval || baseOID == intervalArray || self == .record || baseOID == recordArray
      || definition != nil
  }
}
