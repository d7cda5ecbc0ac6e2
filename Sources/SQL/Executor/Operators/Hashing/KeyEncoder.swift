import FSSQLStorage
import FSSQLTypes
import FSVectors

/// Brings the keys of a batch into the normal form of `KeyList`. Equal keys get the same form, whether their vectors are typed or not.
final class KeyEncoder {
  /// The result of the last `encode`.
  let keys = KeyList()
  private var columns: [ColumnView] = []
  private let context: ExecutionContext

  /// Random, so that nobody can choose values that collide.
  static let seed = UInt64.random(in: .min ... .max)

  /// The kinds of value that `KeyList` does not know, and the kinds of value within an array, a record or a `jsonb`.
  private enum Tag: UInt8 {
    case largeNumeric, interval, array, record
    case bool, int, float, bytes, padded, numeric, nested
    case jsonNull, jsonArray, jsonObject
  }

  init(_ context: ExecutionContext) { self.context = context }

  /// Encodes the first `count` rows.
  func encode(_ vectors: [Vector], count: Int) {
    context.environment.charge(work: count * vectors.count)
    defer { columns.recycle() }
    for vector in vectors {
      guard let column = vector.typed else { return encodeRowByRow(vectors, count: count) }
      columns.append(column)
    }
    keys.assign(columns, count: count)
  }

  private func encodeRowByRow(_ vectors: [Vector], count: Int) {
    keys.removeAll()
    for row in 0..<count {
      for vector in vectors {
        if let column = vector.typed { keys.append(column, at: row) } else { append(vector[row]) }
      }
      keys.finishKey()
    }
  }

  func reset() { keys.reset() }

  private func begin(_ tag: Tag) { keys.append(tag: tag.rawValue) }

  private func append(_ value: Datum) {
    switch value {
    case .null: keys.appendNull()
    case .bool(let truth): keys.append(integer: truth ? 1 : 0)
    case .int(let integer): keys.append(integer: integer)
    case .float(let float): keys.append(float: float)
    case .bytes(let bytes): bytes.withUnsafeBytes { keys.append(bytes: $0) }
    case .collated(_, let key): append(key)
    case .caseless(let bytes): bytes.lowercasedText.withUnsafeBytes { keys.append(bytes: $0) }
    case .padded(let bytes): bytes.withoutPadding.withUnsafeBytes { keys.append(bytes: $0) }
    case .numeric(let number): append(number)
    case .interval(let interval):
      begin(.interval)
      keys.append(integer: Int64(truncatingIfNeeded: interval.span >> 64))
      keys.append(integer: Int64(truncatingIfNeeded: interval.span))
    case .jsonb(let json): json.withView { append($0) }
    case .array(let array):
      begin(.array)
      keys.append(integer: Int64(array.lowerBound))
      keys.append(integer: Int64(array.inner.count))
      for dimension in array.inner {
        keys.append(integer: Int64(dimension.count))
        keys.append(integer: Int64(dimension.lowerBound))
      }
      append(array.elements)
    case .ranges, .embedding, .cube: KeyCodec.encode(value).withUnsafeBytes { keys.append(bytes: $0) }
    case .record(let record):
      begin(.record)
      append(record.values)
    }
  }

  private func append(_ number: Numeric) {
    if let (coefficient, scale) = number.small { return keys.append(coefficient: coefficient, scale: Int(scale)) }
    let normalized = number.normalized
    if let (coefficient, scale) = normalized.small { return keys.append(coefficient: coefficient, scale: Int(scale)) }
    // A typed column can have this coefficient, although `small` excludes it.
    if normalized.compare(Numeric(Int64.min, scale: normalized.scale)) == 0 {
      return keys.append(coefficient: .min, scale: normalized.scale)
    }
    begin(.largeNumeric)
    normalized.text.withUnsafeBytes { keys.append(bytes: $0) }
  }

  /// The fields of anonymous records can have any type, so each value says how it is represented.
  private func append(_ values: [Datum]) {
    keys.append(integer: Int64(values.count))
    for value in values {
      switch value {
      case .bool: begin(.bool)
      case .int: begin(.int)
      case .float: begin(.float)
      case .bytes, .caseless: begin(.bytes)
      case .padded: begin(.padded)
      case .numeric: begin(.numeric)
      case .null, .collated, .interval, .jsonb, .array, .ranges, .record, .embedding, .cube: begin(.nested)
      }
      append(value)
    }
  }

  private func append(_ json: JSONBView) {
    switch json.kind {
    case .null: begin(.jsonNull)
    case .boolean:
      begin(.bool)
      keys.append(integer: json.isTrue ? 1 : 0)
    case .number:
      begin(.numeric)
      append(json.number)
    case .string:
      begin(.bytes)
      keys.append(bytes: json.payload)
    case .array, .object:
      begin(json.kind == .array ? .jsonArray : .jsonObject)
      keys.append(integer: Int64(json.count))
      for position in 0..<json.count {
        if json.kind == .object { keys.append(bytes: json.key(at: position)) }
        append(json[position])
      }
    }
  }
}
