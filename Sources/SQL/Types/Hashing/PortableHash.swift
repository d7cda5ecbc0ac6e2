import FSEncoding

/// The 64-bit hashes by which PostgreSQL places rows in hash partitions. A dump loads each partition separately, so both systems
/// must agree on them. Equal values have equal hashes, also across the integer types and across the floating-point types.
///
/// An enum value is the exception: PostgreSQL hashes the OID of its label, which differs between any two databases.
package struct PortableHash {
  private let seed: UInt64

  /// The hash of partition keys.
  package static var partitioning: PortableHash { PortableHash(seed: 0x7A5B_2236_7996_DCFD) }

  package static func supports(_ type: SQLType) -> Bool {
    if let element = type.element { return supports(element) }
    if let fields = type.fields { return fields.allSatisfy { supports($0.type) } }
    let others: [SQLType] = [.bool, .byte, .bytea, .uuid, .jsonb, .interval, .inet, .cidr, .macaddr, .macaddr8, .lsn]
    return type.isNumber || type.isOID || type.isEnum || type.category == .string || type.category == .dateTime
      || type == .ltree || others.contains(type)
  }

  /// Returns the hash of a key with one value for each type. Nulls do not contribute.
  package func hash(key: [Datum], of types: [SQLType]) -> UInt64 {
    var result: UInt64 = 0
    for (value, type) in zip(key, types) where !value.isNull {
      let spread: UInt64 = (result << 54) &+ (result >> 7)
      result ^= hash(value, of: type) &+ 0x49A0_F4DD_15E5_A8E3 &+ spread
    }
    return result
  }

  private func hash(_ value: Datum, of type: SQLType) -> UInt64 {
    switch value {
    case .bool(let isTrue): return hash(integer: isTrue ? 1 : 0)
    case .int(let integer): return hash(integer: type == .date ? Int64(Int32(clamping: integer)) : integer)
    case .float(let number):
      return number == 0 ? seed : hash(bytes: Self.littleEndian((number.isNaN ? Double.nan : number).bitPattern))
    case .bytes where type == .ltree:
      let labels = LabelPath(value).labels
      return labels.isEmpty ? 1 &+ seed : labels.reduce(1) { $0 &* 31 &+ hash(bytes: Array($1)) }
    case .bytes(let bytes): return type.category == .string ? hash(bytes: bytes) : hash(encoded: value, of: type)
    case .padded(let bytes): return hash(bytes: Array(bytes.withoutPadding))
    case .caseless(let bytes): return hash(bytes: bytes.lowercasedText)
    case .numeric(let number): return hash(number: number)
    case .interval(let interval): return hash(integer: Int64(truncatingIfNeeded: interval.span))
    case .jsonb(let json): return json.withView(hash(document:))
    case .array(let array):
      var result: UInt64 = 1
      for element in array.elements { result = result &* 31 &+ hash(element, of: array.elementType) }
      return result
    case .record(let record):
      var result: UInt64 = 0
      for (part, field) in zip(record.values, record.fields) { result = result &* 31 &+ hash(part, of: field.type) }
      return result
    default: return 0
    }
  }

  private func hash(bytes: [UInt8]) -> UInt64 {
    UInt64(bitPattern: TextHash(bytes, seed: Int64(bitPattern: seed)).value)
  }

  /// Folds the upper half into the lower one, in a way that leaves a value of 32 bits as it is.
  private func hash(integer: Int64) -> UInt64 {
    let upper: Int64 = (integer < 0 ? ~integer : integer) >> 32
    return hash(bytes: Self.littleEndian(UInt32(truncatingIfNeeded: integer ^ upper)))
  }

  /// Hashes the fields of the value's binary form.
  private func hash(encoded value: Datum, of type: SQLType) -> UInt64 {
    var bytes: [UInt8] = []
    try? BinaryFormat.append(value, as: type, to: &bytes)
    switch type {
    case .byte, .lsn: return hash(integer: Self.signed(bytes[...]))
    case .timetz: return hash(integer: Self.signed(bytes.prefix(8))) ^ hash(integer: Self.signed(bytes.dropFirst(8)))
    // The family, the length of the mask and the address count.
    case .inet, .cidr: return hash(bytes: Array(bytes.prefix(2)) + Array(bytes.dropFirst(4)))
    default: return hash(bytes: bytes)
    }
  }

  /// Hashes the significant digits in base 10 000, and the weight of the first. The sign and the scale do not count.
  private func hash(number: Numeric) -> UInt64 {
    guard number.isFinite else { return seed }
    guard !number.isZero else { return seed &- 1 }
    var binary: [UInt8] = []
    try? BinaryFormat.append(.numeric(number), as: .numeric, to: &binary)
    var digits = Array(binary.dropFirst(8))
    for position in stride(from: 0, to: digits.count, by: 2) { digits.swapAt(position, position + 1) }
    return hash(bytes: digits) ^ UInt64(bitPattern: Self.signed(binary[2..<4]))
  }

  /// Visits the values in document order. A lone scalar counts as an array with one element.
  private func hash(document: JSONBView) -> UInt64 {
    guard document.kind.isScalar || document.count > 0 else { return seed }
    let arrayMark: UInt64 = 0x4000_0000_4000_0000
    var result = document.kind.isScalar ? arrayMark : 0
    func add(scalar: UInt64) {
      // Each half is rotated by one bit.
      let lowestBits: UInt64 = 0x1_0000_0001
      let carried: UInt64 = (result >> 31) & lowestBits
      let shifted: UInt64 = (result << 1) & ~lowestBits
      result = (shifted | carried) ^ scalar
    }
    func visit(_ value: JSONBView) {
      switch value.kind {
      case .null: add(scalar: seed &+ 1)
      case .boolean: add(scalar: hash(integer: value.isTrue ? 1 : 0))
      case .number: add(scalar: hash(number: value.number))
      case .string: add(scalar: hash(bytes: [UInt8](copying: value.payload)))
      case .array: result ^= arrayMark
      case .object: result ^= 0x2000_0000_2000_0000
      }
      for position in 0..<value.count {
        if value.kind == .object { add(scalar: hash(bytes: [UInt8](copying: value.key(at: position)))) }
        visit(value[position])
      }
    }
    visit(document)
    return result
  }

  private static func littleEndian(_ value: some FixedWidthInteger) -> [UInt8] {
    withUnsafeBytes(of: value.littleEndian) { Array($0) }
  }

  /// Reads a big-endian number in two's complement.
  private static func signed(_ bytes: ArraySlice<UInt8>) -> Int64 {
    var result = Int64(Int8(bitPattern: bytes.first ?? 0))
    for byte in bytes.dropFirst() { result = result << 8 | Int64(byte) }
    return result
  }
}
