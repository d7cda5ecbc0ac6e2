import FSPrimitives

@testable import FSStore

extension FuzzTarget {
  /// Validating and reading a compact leaf that was edited, then removing records from it and inserting one.
  ///
  ///     key       …     sized; it is inserted after the leaf's prefix, or without it if its first byte is odd
  ///     value     …     sized
  ///     removed   4     the first record to remove, u16, and the number of records, u16
  ///     edits     …     offset u16, then sized bytes
  static let compactLeaf = FuzzTarget(
    "compact-leaf", inputBytesMax: 512, memory: MemoryBound(base: 4 << 20, perInputByte: 1024),
    seeds: { compactLeafSeeds() }
  ) { input in
    var input = input
    let key = input.sized()
    let value = input.sized()
    let firstRemoved = Int(input.number(UInt16.self))
    let removedCount = Int(input.number(UInt16.self))
    let leaf = Page(UnsafeMutableRawPointer.allocate(byteCount: Page.byteCount, alignment: 64))
    defer { leaf.base.deallocate() }
    leaf.base.copyMemory(from: fullCompactLeaf, byteCount: Page.byteCount)
    while !input.isAtEnd {
      let start = Int(input.number(UInt16.self))
      // The page's identity and its tail are checked before its structure.
      for (position, byte) in input.sized().enumerated() where (16..<Page.contentEnd).contains(start + position) {
        leaf.base.storeBytes(of: byte, toByteOffset: start + position, as: UInt8.self)
      }
    }
    guard leaf.treeProblem(pageCount: pageCount) == nil, leaf.isCompact else { return }
    var expected = records(ofValid: leaf)
    guard !leaf.hasOverlappingRecords else { return }
    let newKey = (key.first ?? 0) & 1 == 0 ? Array(leaf.prefixBytes) + key : key
    let start = firstRemoved % leaf.count
    checkRemoval(of: start..<min(start + removedCount, leaf.count), from: leaf, expected: &expected)
    // A put removes the key's old record first.
    let (index, isFound) = newKey.withUnsafeBytes { leaf.find($0) }
    if isFound { checkRemoval(of: index..<index + 1, from: leaf, expected: &expected) }
    // A leaf becomes plain when it loses its last record.
    guard leaf.isCompact else { return }
    checkInsert(into: leaf, at: index, key: newKey, value: value, expected: &expected)
  }

  /// The size of the file that a leaf's pointers must stay in.
  private static var pageCount: UInt32 { 100 }

  /// Checks that removals leave a valid leaf with the other records.
  private static func checkRemoval(of range: Range<Int>, from leaf: Page, expected: inout [[[UInt8]]]) {
    guard !range.isEmpty else { return }
    for _ in range { leaf.remove(at: range.lowerBound) }
    expected.removeSubrange(range)
    require(records(ofValid: leaf) == expected, "a removal keeps the other records")
  }

  /// Checks that an insert leaves valid leaves with the old records and the new one.
  private static func checkInsert(
    into leaf: Page, at index: Int, key: [UInt8], value: [UInt8], expected: inout [[[UInt8]]]
  ) {
    expected.insert([key, value], at: index)
    let leaves = CompactLeaves(areInUse: true, isEager: false)
    let insertion = key.withUnsafeBytes { key in
      value.withUnsafeBytes { value in
        leaves.insert(
          RecordBytes(key: key, stored: value, isOverflow: false), at: index, inCompact: leaf, split: .automatic)
      }
    }
    withExtendedLifetime(leaves) {
      switch insertion {
      case .inserted: require(records(ofValid: leaf) == expected, "an insert keeps the other records")
      case .divided(let left, _, let right):
        require(records(ofValid: left) + records(ofValid: right) == expected, "a split keeps all records")
      }
    }
  }

  /// Returns the key and the stored bytes of each record, after checking that the leaf is valid and that a search finds each key.
  private static func records(ofValid leaf: Page) -> [[[UInt8]]] {
    let problem = leaf.treeProblem(pageCount: pageCount)
    require(problem == nil, "a valid leaf stays valid: \(problem ?? "")")
    return (0..<leaf.count).map { index in
      let key = leaf.copyOfKey(index)
      require(key.withUnsafeBytes { leaf.find($0) == (index, true) }, "a search finds each key")
      return [key, leaf.copyOfInlineValue(index)]
    }
  }

  private static func compactLeafSeeds() -> [[UInt8]] {
    let offsets = [16, 18, 20, 22, 23, 32, 64, 66, 72, 16_250, 16_286, 16_318, 16_319, 16_350, 16_351]
    var seeds: [[UInt8]] = offsets.map { [0, 0, 0, 0, 0, 0, UInt8($0 % 256), UInt8($0 / 256), 1, 9] }
    // The prefix alone, a key without the prefix, a new key with a long value, and an existing key.
    let inserts: [[UInt8]] = [[0, 0], [1, 3, 0], [2, 0, 7, 40] + [UInt8](repeating: 1, count: 40), [2, 0, 0, 0]]
    // No record, one, the first 40, all from number 512 on, and all.
    let removals: [[UInt8]] = [[0, 0, 0, 0], [5, 0, 1, 0], [0, 0, 40, 0], [0, 2, 255, 255], [0, 0, 255, 255]]
    for insert in inserts {
      for removal in removals { seeds.append(insert + removal) }
    }
    return seeds
  }
}

/// A leaf with two templates, short and full records, and space for only a small record.
private let fullCompactLeaf: [UInt8] = {
  let count = 1_000
  let bytes = UnsafeMutableRawBufferPointer.allocate(byteCount: count * 128, alignment: 8)
  defer { bytes.deallocate() }
  bytes.initializeMemory(as: UInt8.self, repeating: 7)
  var builder = LeafBuilder()
  defer { builder.deallocate() }
  for number in 0..<count {
    let start = number * 128
    bytes.storeBytes(of: UInt16(number).bigEndian, toByteOffset: start + 10, as: UInt16.self)
    bytes[start + 32] = UInt8(number % 2)
    let key = UnsafeRawBufferPointer(rebasing: bytes[start..<start + 12 + number % 10])
    let value = UnsafeRawBufferPointer(rebasing: bytes[start + 32..<start + (number % 10 == 0 ? 128 : 48)])
    builder.append(RecordBytes(key: key, stored: value, isOverflow: false))
  }
  var end = count
  while !builder.buildCompact(0..<end, in: builder.left, bytesMax: Page.contentCount) { end -= 1 }
  return Array(UnsafeRawBufferPointer(start: builder.left.base, count: Page.byteCount))
}()
