import FSEncoding

/// The totals of a range of rows, divided at keys at which a shard can be split (Docs/Decisions/0285).
///
///     start of the range     bounds[0]           bounds[1]
///           ├──── totals[0] ────┼──── totals[1] ────┼──── totals[2] ────┤
///
/// A part ends once it has `partBytes`. When there are too many parts, neighbours are joined and `partBytes` doubles. The parts
/// are therefore of similar size, however large the range turns out to be.
///
/// Invariant: `bounds` ascend, and `totals` has one more element.
struct TallyParts: Equatable, Sendable {
  static let countMax = 32
  /// The most that the bounds and their totals take in a shard's record, in bytes.
  static let encodedBytesMax = 1_240

  /// Prefixes of state keys, which all begin with the same row prefix.
  private(set) var bounds: [[UInt8]] = []
  private(set) var totals = [SplitTally.Totals()]
  /// The size at which a part ends. Nil if the range is not divided.
  var partBytes: UInt64?

  /// Creates a single part.
  init(_ sum: SplitTally.Totals = SplitTally.Totals()) { totals = [sum] }

  var sum: SplitTally.Totals { totals.reduce(SplitTally.Totals(), +) }
  var isLastFull: Bool { partBytes.map { totals[bounds.count].bytes >= $0 } ?? false }
  /// An upper bound on the size of the encoded bounds and their totals.
  var encodedBytes: Int { bounds.reduce(0) { $0 + $1.count - StateKey.rowPrefixBytes + 26 } }

  /// The bound that divides the bytes most evenly.
  var middleBound: [UInt8]? {
    let all = sum.bytes
    var before: UInt64 = 0
    var best: (bound: [UInt8], smallerSide: UInt64)?
    for (bound, part) in zip(bounds, totals) {
      before += part.bytes
      let smallerSide = min(before, all - before)
      if smallerSide > best?.smallerSide ?? 0 { best = (bound, smallerSide) }
    }
    return best?.bound
  }

  // MARK: Counting

  mutating func add(_ key: UnsafeRawBufferPointer, bytes: Int, hash: UInt64) {
    let part = index(of: key)
    totals[part].add(bytes: bytes, hash: hash)
  }

  mutating func remove(_ key: UnsafeRawBufferPointer, bytes: Int, hash: UInt64) {
    let part = index(of: key)
    totals[part].remove(bytes: bytes, hash: hash)
  }

  /// Counts a row that is not before any bound.
  mutating func addToLast(bytes: Int, hash: UInt64) { totals[bounds.count].add(bytes: bytes, hash: hash) }

  private func index(of key: UnsafeRawBufferPointer) -> Int {
    var candidates = 0..<bounds.count
    while !candidates.isEmpty {
      let middle = (candidates.lowerBound + candidates.upperBound) / 2
      let isBefore = bounds[middle].withBytes { key.order($0) < 0 }
      candidates = isBefore ? candidates.lowerBound..<middle : middle + 1..<candidates.upperBound
    }
    return candidates.lowerBound
  }

  // MARK: Dividing and joining

  /// Begins a part at a bound that is after all counted rows.
  mutating func beginPart(at bound: [UInt8]) {
    precondition(bounds.last?.lexicographicallyPrecedes(bound) ?? true, "the bounds ascend")
    bounds.append(bound)
    totals.append(SplitTally.Totals())
    shrink(toEncodedBytes: Self.encodedBytesMax)
  }

  /// Joins neighbours until the parts are within their limits.
  mutating func shrink(toEncodedBytes bytesMax: Int) {
    while !bounds.isEmpty, totals.count > Self.countMax || encodedBytes > bytesMax {
      for index in stride(from: 0, to: bounds.count, by: 2).reversed() { removeBound(at: index) }
      partBytes = partBytes.map { min(2 * $0, Self.partBytesRange.upperBound) }
    }
  }

  /// Joins a small last part with the one before it. Called when the range has been counted to its end.
  mutating func finish() {
    guard let partBytes, !bounds.isEmpty, totals[bounds.count].bytes < partBytes / 2 else { return }
    removeBound(at: bounds.count - 1)
  }

  private mutating func removeBound(at index: Int) {
    let next = totals.remove(at: index + 1)
    totals[index] = totals[index] + next
    bounds.remove(at: index)
  }

  /// Returns the parts on both sides of a bound, or nil if there is no such bound.
  func divided(at bound: [UInt8]) -> (before: TallyParts, after: TallyParts)? {
    guard let index = bounds.firstIndex(of: bound) else { return nil }
    var before = self
    before.bounds = Array(bounds[..<index])
    before.totals = Array(totals[...index])
    var after = self
    after.bounds = Array(bounds[(index + 1)...])
    after.totals = Array(totals[(index + 1)...])
    return (before, after)
  }

  // MARK: Encoding

  private static let partBytesRange: ClosedRange<UInt64> = 1...(1 << 60)

  /// Reads a value of `partBytes`.
  static func readPartBytes(_ reader: inout ByteReader) throws(DecodeError) -> UInt64 {
    let bytes: UInt64 = try reader.read()
    guard partBytesRange.contains(bytes) else { throw .invalid("the size of a tally's parts is out of range") }
    return bytes
  }

  /// Encodes all but the first part, whose totals follow from the sum.
  ///
  ///     part bytes 8 | bounds 1 | per bound: sized key without the row prefix, rows 8, bytes 8, hash 8
  func encode(into writer: inout ByteWriter) {
    guard let partBytes else { preconditionFailure("only a divided range has its parts encoded") }
    writer.write(partBytes)
    writer.write(UInt8(bounds.count))
    for (bound, part) in zip(bounds, totals.dropFirst()) {
      writer.writeSized(Array(bound.dropFirst(StateKey.rowPrefixBytes)))
      part.encode(into: &writer)
    }
  }

  /// Decodes the parts of the state keys in `start..<end`, whose totals are `sum`.
  init(from reader: inout ByteReader, start: [UInt8], end: [UInt8], sum: SplitTally.Totals) throws(DecodeError) {
    totals = [sum]
    partBytes = try Self.readPartBytes(&reader)
    let count = Int(try reader.read(UInt8.self))
    guard count < Self.countMax else { throw .invalid("a tally has too many parts") }
    for _ in 0..<count {
      let key = Array(try reader.readSized(limit: ShardSpan.keyBytesMax))
      let bound = Array(start.prefix(StateKey.rowPrefixBytes)) + key
      let part = try SplitTally.Totals(from: &reader)
      guard (bounds.last ?? start).lexicographicallyPrecedes(bound), bound.lexicographicallyPrecedes(end),
        part.count <= totals[0].count, part.bytes <= totals[0].bytes
      else { throw .invalid("an invalid part of a tally") }
      totals[0].count -= part.count
      totals[0].bytes -= part.bytes
      totals[0].hash &-= part.hash
      bounds.append(bound)
      totals.append(part)
    }
  }
}
