import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes

/// Divides the sorted rows of a window into partitions, and these into groups of *peers*, which have the same sort values.
///
///     rows         0 1 2 │ 3 ║ 4 5 │ 6 │ 7 8 9 ║
///     groups       0     │ 1 ║ 2   │ 3 │ 4     ║ 5       the first row of each is stored
///     partitions   0         ║ 1               ║ 2       the first group of each is stored
///
/// The last group and the last partition end with the rows so far, and can still grow. Both lists spill to disk, because every row can be a group.
final class WindowLayout {
  private let partitionChanges: KeyChanges
  private let peerChanges: KeyChanges
  private let firstRows: RowStore
  private let firstGroups: RowStore
  private var rowCount = 0
  /// The entries of one batch.
  private let entries = [Vector()]
  private let context: ExecutionContext

  /// The rows themselves need most of the memory.
  private static let share = 4

  /// The rows arrive in `input`.
  init(_ definition: WindowDefinition, in input: VectorSet, _ context: ExecutionContext) {
    // A column of an enclosing query is the same in all rows.
    let partition = definition.partition.compactMap { input[$0] }
    partitionChanges = KeyChanges(of: partition, context)
    peerChanges = KeyChanges(of: partition + definition.order.compactMap { input[$0.column] }, context)
    firstRows = RowStore(width: 1, share: Self.share, context)
    firstGroups = RowStore(width: 1, share: Self.share, context)
    self.context = context
  }

  /// Takes the input's next `count` rows.
  func add(count: Int) throws {
    let groups = peerChanges.find(count: count)
    let partitions = partitionChanges.find(count: count)
    // The first row of a partition is also that of a group.
    var group = 0
    try append(count: partitions.count, to: firstGroups) { index in
      while groups[group] < partitions[index] { group += 1 }
      return firstRows.count + group
    }
    try append(count: groups.count, to: firstRows) { rowCount + groups[$0] }
    rowCount += count
  }

  private func append(count: Int, to store: RowStore, _ entry: (Int) -> Int) throws {
    guard count > 0 else { return }
    context.assignIntegers(to: entries[0], count: count, entry)
    try store.append(count: count, from: entries)
  }

  var groupCount: Int { firstRows.count }

  func firstRow(ofGroup group: Int) throws -> Int {
    group == firstRows.count ? rowCount : try firstRows.value(0, at: group).index
  }

  func firstGroup(ofPartition partition: Int) throws -> Int {
    partition == firstGroups.count ? firstRows.count : try firstGroups.value(0, at: partition).index
  }

  /// Returns the number of rows whose results no further input can change. There must be a row.
  func settledRows(_ extent: WindowLookahead.Extent, distance: Int) throws -> Int {
    let lastPartition = try firstRow(ofGroup: firstGroup(ofPartition: firstGroups.count - 1))
    let complete: Int =
      switch extent {
      case .row: rowCount
      case .peers: try firstRow(ofGroup: firstRows.count - 1)
      case .partition: lastPartition
      }
    return max(lastPartition, min(complete, rowCount - distance))
  }

  func reset() {
    partitionChanges.reset()
    peerChanges.reset()
    firstRows.reset()
    firstGroups.reset()
    rowCount = 0
    entries.reset()
  }
}

/// A row of a window, with its partition and its peers. It visits all rows in order.
struct WindowPosition {
  private(set) var row = -1
  /// The rows and the groups of the partition.
  private(set) var partition = 0..<0
  private(set) var groups = 0..<0
  /// The rows of the row's group, and its number.
  private(set) var peers = 0..<0
  private(set) var group = -1
  private var partitionCount = 0

  /// Extends the peers and the partition by the rows that have been added to the layout.
  mutating func update(from layout: WindowLayout) throws {
    guard row >= 0 else { return }
    peers = try peers.lowerBound..<layout.firstRow(ofGroup: group + 1)
    groups = try groups.lowerBound..<layout.firstGroup(ofPartition: partitionCount)
    partition = try partition.lowerBound..<layout.firstRow(ofGroup: groups.upperBound)
  }

  /// Moves to the next row, which must exist.
  mutating func advance(in layout: WindowLayout) throws {
    row += 1
    guard row == peers.upperBound else { return }
    group += 1
    peers = try row..<layout.firstRow(ofGroup: group + 1)
    guard row == partition.upperBound else { return }
    partitionCount += 1
    groups = try group..<layout.firstGroup(ofPartition: partitionCount)
    partition = try row..<layout.firstRow(ofGroup: groups.upperBound)
  }
}
