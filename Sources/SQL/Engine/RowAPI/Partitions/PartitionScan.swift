import FSAPI
import FSEncoding
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// The leaves that a scan or the deletion of a range has to read, and the range in each (Docs/Decisions/0338).
///
/// Bounds and cursors are encoded for the named table. Without the prefix of the stored table, they apply to each leaf. The leading values
/// that the bounds fix select partitions of any kind. A range or a list partition by the next column also confines its leaves to a part of
/// the order, so a scan reaches them one after the other.
struct PartitionScan {
  struct Leaf {
    let descriptor: TableDescriptor
    /// Never empty. It has all keys of the leaf that the scan wants.
    let range: SuffixRange
  }

  let routes: RowRoutes
  /// A secondary index of the named table. Nil for the primary key.
  let index: IndexDescriptor?
  /// The named table's empty storage, with the format in which the keys of all leaves are compared.
  let layout: TableLayout
  /// False if only some of the leaves are hashed, or a hashed one has typed storage. The order is then that of the stored bytes.
  let isOrdered: Bool
  /// The leading values that all keys of the scan have.
  let fixedValues: [Datum]
  private(set) var leaves: [Leaf] = []

  /// The request without its cursor.
  private let bounds: ScanQuery
  private let types: [SQLType]
  private let signature: UInt64
  /// The position at which this page starts.
  private let start: PortableCursor
  private let statement: StatementContext

  /// The work of finding the range of one partition (`WorkCounter`).
  private static let partitionWork = 64
  /// A cursor does without longer values, which only save requests.
  private static let fixedBytesMax = 1_024

  /// `types` are those of the columns of the index, or else of the primary key. Throws the errors of `RowReads.range`, and 0A000
  /// for bounds without an order.
  init(
    _ request: ScanQuery, index: IndexDescriptor?, types: [SQLType], _ routes: RowRoutes, _ statement: StatementContext
  ) throws {
    let table = routes.table
    let name = table.descriptor.name
    let (layout, isOrdered) = try Self.order(of: index, routes, statement)
    guard isOrdered || [request.start, request.end, request.prefix].allSatisfy({ $0 == nil }) else {
      throw SQLError(
        .featureNotSupported, "the partitions of table \"\(name)\" have no common order of keys",
        hint: "Name a partition, leave out the bounds, or use SQL.")
    }
    var bounds = request
    bounds.cursor = nil
    var keys = try RowReads.range(bounds, types: types, table, layout)
    let signature = PortableCursor.signature(of: layout, types: types)
    let cursor = try request.cursor.map { text in
      try text.withBytes { try PortableCursor.decoding($0, signature: signature, of: name) }
    }
    if let cursor {
      guard cursor.isOrdered == isOrdered else { throw ScanCursor.rejection(name) }
      guard request.order == nil || keys.isDescending == cursor.range.isDescending else {
        throw ScanCursor.oppositeOrder(name)
      }
      keys.isDescending = cursor.range.isDescending
    }
    let wanted = SuffixRange(keys, in: layout)
    let fixedPath = try Self.fixedPath(of: bounds, types: types, table, layout) ?? cursor?.fixedValues
    self.routes = routes
    self.index = index
    self.layout = layout
    self.isOrdered = isOrdered
    self.bounds = bounds
    self.types = types
    self.signature = signature
    self.statement = statement
    fixedValues = try fixedPath.map { try table.values(path: $0, as: types) } ?? []
    start = PortableCursor(
      range: cursor.map { wanted.intersection($0.range) } ?? wanted, isOrdered: isOrdered, tie: cursor?.tie,
      fixedValues: fixedPath.flatMap { $0.count <= Self.fixedBytesMax ? $0 : nil }, typedKey: cursor?.typedKey)
    var found: [Leaf] = []
    try addLeaves(below: table.descriptor, within: wanted.intersection(cursor?.rangeWithTie ?? wanted), to: &found)
    leaves = found
  }

  /// Returns the layout in which keys are compared, and whether that gives the order of a table.
  private static func order(of index: IndexDescriptor?, _ routes: RowRoutes, _ statement: StatementContext) throws -> (
    layout: TableLayout, isOrdered: Bool
  ) {
    var table = routes.table.descriptor
    guard index == nil else { return (try statement.layout(of: table, index: index), true) }
    let own = try routes.root().layout
    let leaves = routes.catalog.hasHashedLeaf(table) ? routes.catalog.leaves(of: table) : []
    let isOrdered = leaves.allSatisfy { $0.isHashed && $0.typedStorage == nil }
    let isHashed = isOrdered && !leaves.isEmpty
    guard isHashed != table.isHashed else { return (own, isOrdered) }
    // The options of a partitioned table are only the defaults of its partitions.
    table.sharding = isHashed ? leaves[0].sharding : Sharding()
    return (TableLayout(table, index: table.primaryKey, in: own.stored), isOrdered)
  }

  /// Returns the leading values that the bounds fix, as a path: the complete values of the prefix, or those that both ends have.
  private static func fixedPath(of scan: ScanQuery, types: [SQLType], _ table: RowTable, _ layout: TableLayout) throws
    -> [UInt8]?
  {
    let comma = UInt8(ascii: ",")
    func path(_ bound: [UInt8]?) throws -> [UInt8]? {
      try bound.map { try RowReads.path(of: $0, in: scan, keyCount: types.count, table) }
    }
    func parts(_ path: [UInt8]) -> [ArraySlice<UInt8>] {
      path.split(separator: comma, omittingEmptySubsequences: false)
    }
    var fixed: [ArraySlice<UInt8>] = []
    if let prefix = try path(scan.prefix) {
      fixed = parts(prefix)
      if RowReads.isOpenEnded(prefixOf: fixed.count, types: types, layout) { fixed.removeLast() }
    }
    if let start = try path(scan.start), let end = try path(scan.end) {
      let pairs = try zip(table.values(path: start, as: types), table.values(path: end, as: types))
      let count = pairs.prefix { $0.0 == $0.1 }.count
      if count > fixed.count { fixed = Array(parts(start).prefix(count)) }
    }
    return fixed.isEmpty ? nil : Array(fixed.joined(separator: [comma]))
  }

  // MARK: - Pruning

  private func addLeaves(below level: TableDescriptor, within range: SuffixRange, to found: inout [Leaf]) throws {
    let map = try routes.map(of: level)
    let numbers: [Int?] = map.key.columns.map { number(of: $0, in: level) }
    var known: [Datum] = []
    for number in numbers {
      guard let number, number < fixedValues.count else { break }
      known.append(fixedValues[number])
    }
    for position in map.positions(prefix: known) {
      statement.charge(work: Self.partitionWork)
      let partition = map.partitions[position]
      var part = range
      if let number = numbers[0], isOrdered(by: number) { narrow(&part, to: partition.bound, at: number) }
      if partition.isLeaf, partition.oid <= start.tie ?? .max { part = part.intersection(start.range) }
      guard !part.isEmpty else { continue }
      let descriptor = try routes.descriptor(partition.oid)
      if partition.isLeaf {
        found.append(Leaf(descriptor: descriptor, range: part))
      } else {
        try addLeaves(below: descriptor, within: part, to: &found)
      }
    }
  }

  /// Returns the number of a column of a partition key within the scanned keys, if both compare its values in the same way.
  private func number(of column: PartitionKey.Column, in level: TableDescriptor) -> Int? {
    guard let number = routes.number(of: column, in: level, among: layout.index) else { return nil }
    return layout.index?.columns[number].collator == column.collator ? number : nil
  }

  /// Whether the keys of the scan ascend with the values of this column.
  private func isOrdered(by number: Int) -> Bool {
    guard isOrdered, number <= fixedValues.count, let column = layout.index?.columns[number] else { return false }
    return !column.isDescending && column.collator == nil && (number > 0 || !layout.hasBuckets)
  }

  /// `number` is that of the first column of the partition key.
  private func narrow(_ range: inout SuffixRange, to bound: PartitionBound<Datum>, at number: Int) {
    func key(_ value: Datum) -> [UInt8]? {
      layout.keyPrefix(fixedValues.prefix(number) + [value]).map(SuffixRange.suffix)
    }
    switch bound {
    case .range(let from, let to):
      if case .finite(let value) = from[0], let lower = key(value) { range.narrow(from: lower) }
      // With further columns, the first value of the upper end can be in the partition.
      if case .finite(let value) = to[0], let upper = key(value) {
        range.narrow(to: to.count == 1 ? upper : prefixEnd(upper))
      }
    case .list(let listed):
      let values: [Datum] = listed.compactMap { $0 }
      guard values.count == listed.count else { return }
      if let lower = values.min().flatMap(key) { range.narrow(from: lower) }
      if let upper = values.max().flatMap(key) { range.narrow(to: prefixEnd(upper)) }
    case .hash, .default: break
    }
  }

  // MARK: - The storage of a leaf

  var isDescending: Bool { start.range.isDescending }

  /// Returns the layout of the scanned keys in a leaf. Throws 0A000 if they cannot be compared with those of the other leaves.
  func layout(in partition: RowPartition) throws -> TableLayout {
    guard let index else { return partition.layout }
    let leaf = partition.descriptor
    guard let own = routes.catalog.index(of: leaf, inheriting: index.oid) else { throw SQLError.invalidCatalog }
    guard own.storage == nil else { return try statement.layout(of: leaf, index: own) }
    // A unique index can have adopted the primary key of a leaf.
    guard leaf.typedStorage == nil, !leaf.isHashed else {
      throw SQLError.unsupported(
        "scanning index \"\(index.name)\", which is the primary key of partition \"\(leaf.name)\"",
        hint: "Name a partition, or use SQL.")
    }
    return partition.layout
  }

  /// Whether the keys of a leaf are in the typed format, and have to be converted before they are compared.
  func convertsKeys(of leaf: TableDescriptor) -> Bool {
    leaf.typedStorage != nil && index == nil && layout.index != nil && isOrdered
  }

  /// Returns a range of typed storage that has at least the wanted keys.
  func typedRange(in partition: RowPartition) throws -> KeyRange {
    let whole = partition.layout.wholeRange
    // The typed format cannot express every bound.
    var range = (try? RowReads.range(bounds, types: types, partition.table(), partition.layout)) ?? whole
    range.isDescending = isDescending
    if let last = start.typedKey {
      if isDescending { range.narrow(to: whole.lower + last) } else { range.narrow(from: whole.lower + last) }
    }
    return range
  }

  // MARK: - Cursors

  /// Returns the cursor that continues after the entries of a page. There must be one.
  func cursor(after entries: ArraySlice<PartitionMerge.Entry>) -> [UInt8] {
    guard let last = entries.last else { preconditionFailure("a page with a cursor has an entry") }
    var cursor = start
    cursor.range.advance(past: last.order)
    cursor.tie = last.isTied ? last.leaf : nil
    if let typed = entries.last(where: { $0.isConverted }) { cursor.typedKey = SuffixRange.suffix(of: typed.rowKey) }
    return cursor.encoded(signature: signature)
  }
}
