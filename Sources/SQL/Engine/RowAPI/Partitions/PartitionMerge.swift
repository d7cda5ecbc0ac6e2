import FSAPI
import FSEncoding
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Reads the leaves of a `PartitionScan` at the transaction's snapshot, and merges their entries in the order of the scan. Equal keys are
/// ordered by the OIDs of their leaves.
///
/// A leaf is opened when the merge reaches the start of its range. Its first request asks for about its share of the page, and each
/// further one for twice as much.
///
/// Invariant: each source in `open` has an entry, and they are sorted by that entry, with the next one last.
final class PartitionMerge {
  /// A row, or an entry of an index.
  struct Entry {
    /// The key in the scan's layout, without the prefix of a table.
    let order: [UInt8]
    let leaf: OID
    /// The state key of the row.
    let rowKey: [UInt8]
    /// The stored row, or the stored entry of the index.
    let stored: [UInt8]
    let isRow: Bool
    /// Whether `order` was converted from the typed format.
    let isConverted: Bool
    /// Whether the next entry has the same key, which only leaves without a common primary key allow.
    var isTied = false
  }

  private final class Source {
    let partition: RowPartition
    let layout: TableLayout
    let wanted: SuffixRange
    let convertsKeys: Bool
    /// The part of the stored table that has not been read.
    var rest: KeyRange?
    var entries = ArraySlice<Entry>()
    /// The size of the last response, which `entries` keeps.
    var byteCount = 0
    var requestRows: Int

    init(_ leaf: PartitionScan.Leaf, of scan: PartitionScan, requestRows: Int) throws {
      partition = try scan.routes.partition(leaf.descriptor)
      layout = try scan.layout(in: partition)
      wanted = leaf.range
      convertsKeys = scan.convertsKeys(of: leaf.descriptor)
      self.requestRows = requestRows
      rest = try convertsKeys ? scan.typedRange(in: partition) : leaf.range.keys(in: layout)
    }

    var head: Entry { entries[entries.startIndex] }
  }

  private let scan: PartitionScan
  private let call: RowCall
  private let rowsMax: Int
  private let memory: MemoryReservation
  private var byteCount = 0
  /// The one whose range starts first is last.
  private var unopened: [PartitionScan.Leaf]
  private var open: [Source] = []
  /// The source of the last entry. It is read again only if another entry is wanted.
  private var current: Source?

  private static let requestRowsMin = 8
  /// The memory of an entry beyond its bytes.
  private static let entryOverheadBytes = 160

  /// `rows` is the number of entries that the caller expects to take.
  init(_ scan: PartitionScan, rows: Int, _ call: RowCall) {
    self.scan = scan
    self.call = call
    rowsMax = rows
    memory = MemoryReservation(call.session.memory)
    unopened = scan.leaves.sorted { $1.range.starts(before: $0.range) }
  }

  /// False if there is certainly no further entry.
  var mayHaveMore: Bool {
    !open.isEmpty || !unopened.isEmpty || current.map { !$0.entries.isEmpty || $0.rest != nil } == true
  }

  /// Returns nil at the end. Throws 53200.
  func next() throws -> Entry? {
    if let source = current.take() { try add(source) }
    while let leaf = unopened.last, open.last.map({ leaf.range.starts(after: $0.head.order) }) != true {
      unopened.removeLast()
      let share = max(Self.requestRowsMin, 2 * rowsMax / scan.leaves.count)
      try add(Source(leaf, of: scan, requestRows: min(share, rowsMax)))
    }
    guard let source = open.popLast() else { return nil }
    current = source
    var entry = source.entries.removeFirst()
    entry.isTied = open.last?.head.order == entry.order
    return entry
  }

  /// Puts a source among the open ones, unless it has no further entry.
  private func add(_ source: Source) throws {
    while source.entries.isEmpty {
      byteCount -= exchange(&source.byteCount, with: 0)
      guard let range = source.rest.take(), !range.isEmpty else { return }
      try read(range, from: source)
    }
    let head = source.head
    let place = open.partition({ precedes($0.head, head) })
    open.insert(source, at: place)
  }

  private func precedes(_ first: Entry, _ second: Entry) -> Bool {
    let order = withBytes(first.order, second.order) { $0.order($1) }
    return order == 0 ? first.leaf < second.leaf : (order < 0) != scan.isDescending
  }

  private func read(_ range: KeyRange, from source: Source) throws {
    try call.node.checkInterrupt()
    let storage = call.currentTransaction.storage
    let page = try storage.execute([.scan(range, limit: source.requestRows, .ifSerializable)])[0].page
    call.node.charge(work: 16 * page.rows.count)
    source.requestRows = min(2 * source.requestRows, rowsMax)
    source.rest = page.rest
    let isRow = source.layout.index?.storage == nil
    var entries: [Entry] = []
    for stored in page.rows {
      let order = try SuffixRange.suffix(of: source.convertsKeys ? converted(stored.key, source.layout) : stored.key)
      if source.convertsKeys, !source.wanted.contains(order) {
        if source.wanted.starts(after: order) { continue }
        source.rest = nil
        break
      }
      entries.append(
        Entry(
          order: order, leaf: source.partition.descriptor.oid,
          rowKey: isRow ? stored.key : try source.partition.layout.rowKey(in: stored), stored: stored.row,
          isRow: isRow, isConverted: source.convertsKeys))
      source.byteCount += 2 * stored.key.count + stored.row.count + Self.entryOverheadBytes
    }
    source.entries = entries[...]
    byteCount += source.byteCount
    try memory.resize(to: byteCount)
  }

  private func converted(_ typedKey: [UInt8], _ layout: TableLayout) throws -> [UInt8] {
    try scan.layout.key(SuffixRange.suffix(of: typedKey).withBytes(layout.stored.values(key:)).map(Datum.init))
  }
}
