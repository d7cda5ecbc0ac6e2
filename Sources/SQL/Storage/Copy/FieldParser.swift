import FSEncoding
import FSSQLCatalog
import FSSQLTypes
import FSVectors

/// Converts the fields of one column of COPY FROM to its type and its modifier.
///
/// The usual spellings of the common types go straight into a typed vector. Every other field, and so every invalid one, goes
/// through the type's input function.
package struct FieldParser {
  /// The spellings that are converted directly.
  private enum Form {
    case integer(ClosedRange<Int64>)
    case boolean
    /// The limits of `numeric(p, s)`.
    case decimal((precision: Int, scale: Int)?)
    case float(isSingle: Bool)
    case date
    case timestamp(hasZone: Bool, fractionDigitsMax: Int)
    case text(charactersMax: Int)
    case paddedText(characters: Int)
    case uuid
    case hexadecimalBytes
    case binaryInteger(bytes: Int)
    case binaryDouble
    case binaryBytes
    case other
  }

  private let type: SQLType
  private let modifier: Int32
  private let isBinary: Bool
  private let vectorType: VectorType?
  private let form: Form

  package init(_ column: ColumnDescriptor, isBinary: Bool) {
    type = column.type
    modifier = column.modifier
    vectorType = VectorType(column.type)
    self.isBinary = isBinary
    form = Self.stringForm(of: column) ?? (isBinary ? Self.binaryForm(of: column.type) : Self.textForm(of: column))
  }

  private static func stringForm(of column: ColumnDescriptor) -> Form? {
    let length = column.modifier < 0 ? nil : Int(column.modifier) - 4
    if column.type == .bpchar, let length { return .paddedText(characters: length) }
    let isString = column.type == .text || column.type == .varchar || column.type == .bpchar
    return isString ? .text(charactersMax: length ?? .max) : nil
  }

  private static func textForm(of column: ColumnDescriptor) -> Form {
    let modifier = column.modifier
    switch column.type {
    case .int2: return .integer(Int64(Int16.min)...Int64(Int16.max))
    case .int4: return .integer(Int64(Int32.min)...Int64(Int32.max))
    case .int8: return .integer(Int64.min...Int64.max)
    case .bool: return .boolean
    case .numeric: return .decimal(modifier < 0 ? nil : TypeModifier.numeric(modifier))
    case .float4, .float8: return .float(isSingle: column.type == .float4)
    case .date: return .date
    case .timestamp, .timestamptz:
      return .timestamp(hasZone: column.type == .timestamptz, fractionDigitsMax: modifier < 0 ? 6 : Int(modifier))
    case .uuid: return .uuid
    case .bytea: return .hexadecimalBytes
    default: return .other
    }
  }

  private static func binaryForm(of type: SQLType) -> Form {
    switch type {
    case .int2: .binaryInteger(bytes: 2)
    case .int4: .binaryInteger(bytes: 4)
    case .int8: .binaryInteger(bytes: 8)
    case .float8: .binaryDouble
    case .bytea: .binaryBytes
    default: .other
    }
  }

  /// Appends the values of the fields at `first`, `first + step` and so on to an empty vector. After an error, the vector has
  /// the values before it.
  package func parse(
    _ fields: UnsafeBufferPointer<UnsafeRawBufferPointer?>, from first: Int, stride step: Int, into vector: Vector,
    usesKernels: Bool, _ environment: any StorageEnvironment
  ) throws {
    var column: ColumnVector?
    if usesKernels, let vectorType { column = vector.beginTyped(vectorType) }
    let typedBytesMax = SQLLimits.typedValueBytesMax
    for position in stride(from: first, to: fields.count, by: step) {
      guard let field = fields[position] else {
        if let column { column.appendNull() } else { vector.append(.null) }
        continue
      }
      if let column, field.count <= typedBytesMax, try appendDirectly(field, to: column) { continue }
      vector.append(try value(of: field, environment))
      // A value that does not fit makes the vector untyped.
      column = vector.column
    }
  }

  private func value(of field: UnsafeRawBufferPointer, _ environment: any StorageEnvironment) throws -> Datum {
    if field.count > SQLLimits.smallValueBytes {
      try SQLLimits.checkLength(field.count)
      try environment.checkInterrupt()
    }
    let value =
      isBinary
      ? try BinaryFormat.receive(field, as: type)
      : try TextFormat.parse([UInt8](copying: field), as: type, modifier: modifier, environment)
    return modifier < 0 ? value : try TypeModifier.apply(modifier, to: value, of: type, isExplicit: false)
  }

  // MARK: - Direct conversions

  /// Returns false, and appends nothing, unless the field has the column's usual spelling and fits its modifier.
  private func appendDirectly(_ field: UnsafeRawBufferPointer, to column: ColumnVector) throws -> Bool {
    switch form {
    case .decimal(let limits): return Self.appendDecimal(field, within: limits, to: column)
    case .text(let charactersMax):
      if isBinary { try RowCodec.validate(text: field) }
      guard field.count <= charactersMax || Self.characterCount(of: field) <= charactersMax else { return false }
      column.append(bytes: field)
      return true
    case .paddedText(let characters):
      if isBinary { try RowCodec.validate(text: field) }
      return Self.appendPadded(field, toCharacters: characters, to: column)
    case .uuid: return Self.appendDecoded(count: 16, to: column) { CanonicalText.decodeUUID(field, into: $0) }
    case .hexadecimalBytes:
      guard field.count >= 2, field[0].is("\\"), field[1].is("x") else { return false }
      return Self.appendDecoded(count: field.count / 2 - 1, to: column) {
        CanonicalText.decodeHexadecimal(field.rest(2), into: $0)
      }
    case .binaryBytes:
      column.append(bytes: field)
      return true
    default:
      guard let word = word(of: field) else { return false }
      column.append(word: word)
      return true
    }
  }

  private func word(of field: UnsafeRawBufferPointer) -> Int64? {
    switch form {
    case .integer(let range): return Int64(decimal: field).flatMap { range.contains($0) ? $0 : nil }
    case .boolean: return CanonicalText.boolean(field).map { $0 ? 1 : 0 }
    case .float(let isSingle):
      return CanonicalText.float(field, isSingle: isSingle).map { Int64(bitPattern: $0.bitPattern) }
    case .date: return CanonicalText.date(field)
    case .timestamp(let hasZone, let digitsMax):
      return CanonicalText.timestamp(field, hasZone: hasZone, fractionDigitsMax: digitsMax)
    case .binaryInteger(let bytes) where field.count == bytes:
      if bytes == 2 { return Int64(field.bigEndian(0, as: Int16.self)) }
      return bytes == 4 ? Int64(field.bigEndian(0, as: Int32.self)) : field.bigEndian(0, as: Int64.self)
    case .binaryDouble where field.count == 8: return field.bigEndian(0, as: Int64.self)
    default: return nil
    }
  }

  private static func appendDecimal(
    _ field: UnsafeRawBufferPointer, within limits: (precision: Int, scale: Int)?, to column: ColumnVector
  ) -> Bool {
    guard let (coefficient, scale) = shortDecimal(field) else { return false }
    guard let limits else { return column.append(coefficient: coefficient, scale: scale) }
    guard scale <= limits.scale, limits.scale <= ScaledDecimal.scaleMax else { return false }
    let (scaled, overflows) = coefficient.multipliedReportingOverflow(
      by: ScaledDecimal.powerOfTen(limits.scale - scale))
    let bound = ScaledDecimal.powerOfTen(min(limits.precision, ScaledDecimal.scaleMax))
    return !overflows && scaled.magnitude < bound.magnitude && column.append(coefficient: scaled, scale: limits.scale)
  }

  private static func appendPadded(
    _ field: UnsafeRawBufferPointer, toCharacters characters: Int, to column: ColumnVector
  )
    -> Bool
  {
    let spaces = characters - characterCount(of: field)
    guard spaces >= 0, field.count + spaces <= SQLLimits.typedValueBytesMax else { return false }
    return appendDecoded(count: field.count + spaces, to: column) { value in
      value.copyMemory(from: field)
      UnsafeMutableRawBufferPointer(rebasing: value[field.count...]).initializeMemory(as: UInt8.self, repeating: 0x20)
      return true
    }
  }

  /// Appends a string of `count` bytes, unless `fill` returns false.
  @inline(__always) private static func appendDecoded(
    count: Int, to column: ColumnVector, fill: (UnsafeMutableRawBufferPointer) -> Bool
  ) -> Bool {
    let (start, offset) = column.extendArena(by: count)
    guard fill(UnsafeMutableRawBufferPointer(start: start, count: count)) else { return false }
    column.append(word: ByteSpan.word(offset: offset, length: count))
    return true
  }

  private static func characterCount(of text: UnsafeRawBufferPointer) -> Int {
    let asciiCount = text.firstOffset(from: 0, to: text.count) { $0.outside(0...0x7F) }
    var count = asciiCount
    for offset in asciiCount..<text.count where text[offset].startsCharacter { count += 1 }
    return count
  }
}
