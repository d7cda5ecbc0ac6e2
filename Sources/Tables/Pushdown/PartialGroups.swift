import FSPrimitives

/// The groups of one run of a `ScanProgram`, in the order of their first rows.
struct PartialGroups {
  private struct Group {
    /// A part of `keys`.
    let key: Range<Int>
    let hash: UInt64
    var rows = 0
  }

  private let grouping: ScanProgram.Grouping
  private let seed: UInt64
  private var groups: [Group] = []
  /// The cells and scales of all groups.
  private var keys = ByteWriter()
  /// One for each group and aggregate.
  private var coefficients: [Int128] = []
  /// Open addressing with linear probing. Each slot has a group's number, or -1. At most half are used.
  private var slots = [Int16](repeating: -1, count: 2_048)

  init(_ grouping: ScanProgram.Grouping, seed: UInt64) { (self.grouping, self.seed) = (grouping, seed) }

  var count: Int { groups.count }
  var byteCount: Int { keys.count + 16 * coefficients.count + 3 * groups.count }

  /// Adds a row. Returns false, and changes nothing, if an aggregate cannot use its argument.
  mutating func add(_ registers: UnsafeMutablePointer<ScanRegister>) -> Bool {
    let start = keys.count
    for key in grouping.keys { keys.writeCell(registers[key].cell) }
    for aggregate in grouping.aggregates {
      let argument = registers[aggregate.register]
      guard aggregate.kind == .count || argument.kind == .number || argument.kind == .null else {
        keys.bytes.removeLast(keys.count - start)
        return false
      }
      keys.bytes.append(argument.kind == .null ? ScanResult.nullScale : aggregate.kind == .count ? 0 : argument.scale)
    }
    let number = group(withKeyFrom: start)
    groups[number].rows += 1
    var (position, isFirst) = (number * grouping.aggregates.count, groups[number].rows == 1)
    for aggregate in grouping.aggregates {
      let value = Int128(registers[aggregate.register].coefficient)
      switch aggregate.kind {
      case .count: break
      case .sum: coefficients[position] &+= value
      case .min: if isFirst || value < coefficients[position] { coefficients[position] = value }
      case .max: if isFirst || value > coefficients[position] { coefficients[position] = value }
      }
      position += 1
    }
    return true
  }

  /// Finds or adds the group whose key is at the end of `keys`.
  private mutating func group(withKeyFrom start: Int) -> Int {
    let (slot, hash) = keys.bytes.withBytes { bytes in
      let (key, mask) = (bytes.rest(start), slots.count - 1)
      let hash = stableHash(key, seed: seed)
      var slot = Int(hash >> 32) & mask
      while case let number = Int(slots[slot]), number >= 0 {
        let group = groups[number]
        if group.hash == hash, bytes.part(group.key.lowerBound, group.key.count).equals(key) { break }
        slot = (slot + 1) & mask
      }
      return (slot, hash)
    }
    if slots[slot] >= 0 {
      keys.bytes.removeLast(keys.count - start)
    } else {
      slots[slot] = Int16(groups.count)
      groups.append(Group(key: start..<keys.count, hash: hash))
      coefficients.append(contentsOf: repeatElement(0, count: grouping.aggregates.count))
    }
    return Int(slots[slot])
  }

  /// The groups in the format of `ScanResult`.
  var encoded: [UInt8] {
    var (writer, rest) = (ByteWriter(capacity: byteCount), coefficients[...])
    for group in groups {
      writer.writeBytes(keys.bytes[group.key])
      writer.writeVarint(UInt64(group.rows))
      for _ in grouping.aggregates { writer.write(rest.removeFirst()) }
    }
    return writer.bytes
  }
}
