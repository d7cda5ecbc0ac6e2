import FSEncoding

/// The 64-bit hashes by which PostgreSQL places rows in hash partitions, and which its hash functions return. A dump loads each partition
/// separately, so both systems must agree on them. Equal values have equal hashes, also across the integer types and across the
/// floating-point types. With the seed 0, the lower half is PostgreSQL's 32-bit hash.
///
/// An enum value is the exception: PostgreSQL hashes the OID of its label, which differs between any two databases.
package struct PortableHash {
  private let seed: UInt64

  package init(seed: UInt64) { self.seed = seed }

  /// The hash of partition keys.
  package static var partitioning: PortableHash { PortableHash(seed: 0x7A5B_2236_7996_DCFD) }

  /// Whether a partition key can have the type.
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

  /// Apart from the types that it `supports`, this takes ranges, `tid`, `xid`, `xid8` and `cid`. The hash of null is 0.
  package func hash(_ value: Datum, of type: SQLType) -> UInt64 {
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
    case .ranges(let list):
      let subtype = type.rangeSubtype ?? type
      guard type.isMultirange else { return hash(span: list.hull, of: subtype) }
      return list.spans.reduce(1) { $0 &* 31 &+ hash(span: $1, of: subtype) }
    default: return 0
    }
  }

  /// The hash of an `oidvector` as a whole. In a partition key, it counts as an array.
  package func hash(oids: [Datum]) -> UInt64 {
    hash(bytes: oids.flatMap { Self.littleEndian(UInt32(truncatingIfNeeded: $0.isNull ? 0 : $0.int)) })
  }

  /// Nil stands for the empty range. The flags are those that PostgreSQL stores.
  private func hash(span: RangeList.Span?, of subtype: SQLType) -> UInt64 {
    guard let (lower, upper) = span else { return Self.rotatingHalves(hash(integer: 1)) }
    let lowerFlag: Int64 = lower.side == .belowAll ? 8 : lower.side == .below ? 2 : 0
    let upperFlag: Int64 = upper.side == .aboveAll ? 16 : upper.side == .above ? 4 : 0
    let start: UInt64 = hash(integer: lowerFlag | upperFlag) ^ hash(lower.value, of: subtype)
    return Self.rotatingHalves(start) ^ hash(upper.value, of: subtype)
  }

  /// Rotates each half by one bit.
  private static func rotatingHalves(_ value: UInt64) -> UInt64 {
    let lowestBits: UInt64 = 0x1_0000_0001
    let carried: UInt64 = (value >> 31) & lowestBits
    let shifted: UInt64 = (value << 1) & ~lowestBits
    return shifted | carried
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
    case .byte, .lsn, .xid8: return hash(integer: Self.signed(bytes[...]))
    // Three little-endian words of 16 bits.
    case .tid: return hash(bytes: bytes.indices.map { bytes[$0 ^ 1] })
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
    func add(scalar: UInt64) { result = Self.rotatingHalves(result) ^ scalar }
    func visit(_ value: JSONBView) {
      switch value.kind {
      case .null: add(scalar: seed &+ 1)
      case .boolean where seed == 0: add(scalar: value.isTrue ? 2 : 4)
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
