import FSEncoding
import FSVectors

/// The groups of one `ScanResult`, in the order of their first rows.
///
/// The arguments of an aggregate in one group all have the same scale, or are all null. The *signature* of a row, which has one
/// byte for each aggregate, is therefore a part of its key. One count then serves all aggregates, and no sum can overflow.
///
/// Usually all rows have the same signature, so it is left out of the hashed keys until a row may differ. The hash table then starts
/// again, and the earlier groups get no further rows.
final class PartialGroups {
  private enum State {
    case count
    case sum(GroupSums)
    case extreme(GroupExtremes)
  }

  private enum Signatures {
    /// No row has been added.
    case unknown
    case same([UInt8])
    /// They are a part of the keys in `table`, whose first group has this number.
    case hashed(firstGroup: Int)
  }

  private var signatures = Signatures.unknown
  private let grouping: ScanProgram.Grouping
  private let cells: CellLocator
  private let keyList = KeyList()
  private let table: KeyTable
  private let rowCounts = GroupCounts()
  private let states: [State]
  /// The cells and the signatures of all groups, and the offset at which those of each group end.
  private var keys = ByteWriter()
  private var keyEnds: [Int] = []

  /// The operands of the rows that are about to be added. The last keys may be the signatures, eight bytes in each.
  private var keyViews: [ColumnView] = []
  private var arguments: [ColumnView] = []
  private let keyBuffers: [ColumnVector]
  private let argumentBuffers: [ColumnVector]
  private let rejected = Selection()

  init(_ grouping: ScanProgram.Grouping, cells: CellLocator, seed: UInt64) {
    self.grouping = grouping
    self.cells = cells
    table = KeyTable(seed: seed)
    states = grouping.aggregates.map { aggregate -> State in
      switch aggregate.kind {
      case .count: return .count
      case .sum: return .sum(GroupSums())
      case .min, .max: return .extreme(GroupExtremes(isMaximum: aggregate.kind == .max))
      }
    }
    keyBuffers = (0..<grouping.keys.count + (grouping.aggregates.count + 7) / 8).map { _ in ColumnVector() }
    argumentBuffers = grouping.aggregates.map { _ in ColumnVector() }
  }

  var count: Int { keyEnds.count }
  var byteCount: Int { keys.count + (16 * states.count + 3) * count }

  // MARK: Adding rows

  /// Finds the keys and the arguments of the selected rows, of which there is at least one. Returns false if any cannot be used.
  func prepare(_ registers: ProgramRegisters) -> Bool {
    keyViews.removeAll(keepingCapacity: true)
    arguments.removeAll(keepingCapacity: true)
    for (position, column) in grouping.keys.enumerated() {
      guard let view = registers.cellValues(of: column, buffer: keyBuffers[position]) else { return false }
      keyViews.append(view)
    }
    for (position, aggregate) in grouping.aggregates.enumerated() {
      guard let view = argument(of: aggregate, registers, buffer: argumentBuffers[position]) else { return false }
      arguments.append(view)
    }
    guard needsSignatures() else { return true }
    for position in grouping.keys.count..<keyBuffers.count {
      let first = 8 * (position - grouping.keys.count)
      computeSignatures(
        of: first..<min(first + 8, arguments.count), count: registers.rows.count, in: keyBuffers[position])
      keyViews.append(keyBuffers[position].view)
    }
    return true
  }

  /// Returns whether the signatures of `arguments` have to be hashed.
  private func needsSignatures() -> Bool {
    if case .hashed = signatures { return true }
    if arguments.allSatisfy({ $0.marks == nil }) {
      let common = zip(grouping.aggregates, arguments).map { Self.scale(of: $1, at: 0, isCount: $0.kind == .count) }
      guard case .same(let earlier) = signatures else {
        signatures = .same(common)
        return false
      }
      if earlier == common { return false }
    }
    signatures = .hashed(firstGroup: count)
    table.reset()
    return true
  }

  private func argument(of aggregate: ScanProgram.Aggregate, _ registers: ProgramRegisters, buffer: ColumnVector)
    -> ColumnView?
  {
    guard aggregate.kind != .count else { return registers.nulls(of: aggregate.register, buffer: buffer) }
    guard let view = registers.values(of: aggregate.register) else { return nil }
    guard aggregate.kind == .sum ? view.type == .integer || view.type == .decimal : view.type.isExact else {
      return nil
    }
    guard view.isConstant else { return view }
    buffer.begin(view.type)
    return buffer.append(Rows(count: view.count), of: view) ? buffer.view : nil
  }

  /// Returns a byte of a row's signature.
  @inline(__always) private static func scale(of argument: ColumnView, at row: Int, isCount: Bool) -> UInt8 {
    argument.isNull(at: row) ? ScanResult.nullScale : isCount ? 0 : UInt8(truncatingIfNeeded: argument.scale(at: row))
  }

  private func computeSignatures(of aggregates: Range<Int>, count: Int, in result: ColumnVector) {
    var common: Int64 = 0
    for position in aggregates where arguments[position].marks == nil {
      let isCount = grouping.aggregates[position].kind == .count
      common |= Int64(Self.scale(of: arguments[position], at: 0, isCount: isCount)) &<< Int64(8 * (position % 8))
    }
    let words = result.overwrite(.integer, count: count)
    for row in 0..<count { words[row] = common }
    for position in aggregates where arguments[position].marks != nil {
      let argument = arguments[position]
      let isCount = grouping.aggregates[position].kind == .count
      let shift = Int64(8 * (position % 8))
      for row in 0..<count { words[row] |= Int64(Self.scale(of: argument, at: row, isCount: isCount)) &<< shift }
    }
  }

  /// Adds the rows that have been prepared, and returns how many it has added. It stops after a row that makes the groups reach
  /// `ScanResult.countMax` or `bytesMax`. No further rows may be added then.
  func add(_ rows: Rows, bytesMax: Int) -> Int {
    keyList.assign(keyViews, count: rows.count)
    table.insert(keyList)
    let groups = table.numbers
    for position in 0..<table.newRows.count {
      let index = table.newRows[position]
      addGroup(index: index, row: rows[index])
      guard count < ScanResult.countMax, byteCount < bytesMax else {
        groups.truncate(to: index + 1)
        break
      }
    }
    if case .hashed(let firstGroup) = signatures, firstGroup > 0 {
      for index in 0..<groups.count { groups[index] += firstGroup }
    }
    rowCounts.extend(toGroups: count)
    rowCounts.addRows(groups: groups)
    for (state, argument) in zip(states, arguments) {
      switch state {
      case .count: break
      case .sum(let sums):
        sums.extend(toGroups: count)
        sums.add(argument.slice(0..<groups.count), groups: groups, rejected: rejected)
        precondition(rejected.count == 0, "a sum of one scale does not overflow")
      case .extreme(let extremes):
        extremes.extend(toGroups: count)
        extremes.add(argument.slice(0..<groups.count), groups: groups)
      }
    }
    return groups.count
  }

  private func addGroup(index: Int, row: Int) {
    for column in grouping.keys { cells.write(column: column, row: row, to: &keys) }
    for (aggregate, argument) in zip(grouping.aggregates, arguments) {
      keys.bytes.append(Self.scale(of: argument, at: index, isCount: aggregate.kind == .count))
    }
    keyEnds.append(keys.count)
  }

  // MARK: The result

  /// Returns the groups in the format of `ScanResult`, and removes them.
  func takeEncoded() -> [UInt8] {
    guard count > 0 else { return [] }
    var writer = ByteWriter()
    keys.bytes.withUnsafeBytes { keys in
      writer.writeFields(bytesMax: keys.count + (16 * states.count + FieldWriter.varintBytesMax) * count) { fields in
        for group in 0..<count {
          fields.writeBytes(
            UnsafeRawBufferPointer(rebasing: keys[(group == 0 ? 0 : keyEnds[group - 1])..<keyEnds[group]]))
          fields.writeVarint(UInt64(rowCounts[group]))
          for state in states { fields.write(Self.coefficient(of: state, in: group)) }
        }
      }
    }
    removeAll()
    return writer.bytes
  }

  private static func coefficient(of state: State, in group: Int) -> Int128 {
    switch state {
    case .count: 0
    case .sum(let sums): sums[group]?.coefficient ?? 0
    case .extreme(let extremes): Int128(extremes[group]?.word ?? 0)
    }
  }

  private func removeAll() {
    keys.bytes.removeAll(keepingCapacity: true)
    keyEnds.removeAll(keepingCapacity: true)
    signatures = .unknown
    table.reset()
    rowCounts.reset()
    for state in states {
      switch state {
      case .count: break
      case .sum(let sums): sums.reset()
      case .extreme(let extremes): extremes.reset()
      }
    }
  }
}
