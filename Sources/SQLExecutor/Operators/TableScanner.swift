import FSAPI
import FSSQLPlanner
import FSSQLTypes
import FSSchema
import FSTables

/// Reads the rows of a table through its primary key or a secondary index.
final class TableScanner {
  private let scan: Scan
  private let context: ExecutionContext
  private let primary: TableLayout
  /// The layout of the index that is read.
  private let layout: TableLayout
  private var isPrepared = false
  /// The keys or the ranges that remain, in scan order.
  private var points: ArraySlice<[UInt8]> = []
  private var ranges: ArraySlice<KeyRange> = []
  private var pointMemory: MemoryReservation?
  /// Set instead of `ranges` if the shards filter the rows.
  private var shards: ShardScan?
  /// Pages start small, in case the consumer stops early, and then grow.
  private var pageRows = 0

  /// The number of ranges that one request reads. It grows while ranges turn out to be short.
  private var rangesPerRequest = 4

  init(_ scan: Scan, _ context: ExecutionContext) throws {
    (self.scan, self.context) = (scan, context)
    primary = try context.environment.layout(of: scan.table)
    // An inverted index only provides the keys of the rows, which are then read as points.
    let index = scan.access.search == nil ? scan.access.index : nil
    layout = try index.map { try context.environment.layout(of: scan.table, index: $0) } ?? primary
  }

  func produce(wanted: Int) throws -> Batch? {
    let isFirst = !isPrepared
    if isFirst {
      isPrepared = true
      if let rows = context.smallTables[scan.keyColumn] { return rows }
      // A small table that is kept for later scans must have all its rows.
      if mayRepeat, isSmall { try prepare() } else { shards = try shardScan(grouping: nil) }
    }
    guard !points.isEmpty || !ranges.isEmpty || shards != nil else { return nil }
    pageRows = min(max(4 * pageRows, wanted, mayRepeat ? Batch.sizeMax : 16), Batch.sizeMax)
    if let shards { return try shards.next(limit: pageRows).map(shards.rows) }
    var rows = points.isEmpty ? try readRanges() : try readPoints()
    if layout.index?.storage != nil, !scan.isIndexOnly { rows = try lookUp(rows) }
    var vectors = try (scan.isIndexOnly ? layout : primary).decode(rows, positions: scan.positions)
    if scan.returnsStoredRow { vectors += [rows.map { .bytes($0.key) }, rows.map { .bytes($0.row) }] }
    let batch = Batch(columns: scan.outputColumns, vectors: vectors, count: rows.count)
    if isFirst, ranges.isEmpty, mayRepeat {
      try context.memory.add(batch.byteCount)
      context.smallTables[scan.keyColumn] = batch
    }
    return batch
  }

  /// A scan of a whole table that has outer values is likely to be repeated.
  private var mayRepeat: Bool { scan.access.isWhole && !context.outerValues.isEmpty }
  private var isSmall: Bool { scan.statistics?.rows ?? 0 < Double(Batch.sizeMax) }

  /// Starts the scan, and returns the part that the shards compute. Returns nil if they cannot do so in this execution.
  func shardScan(grouping: ScanProgram.Grouping?) throws -> ShardScan? {
    guard grouping == nil || !mayRepeat || !isSmall else { return nil }
    try prepare()
    guard ranges.count == 1, !context.environment.storage.hasWritten(to: layout.stored.id),
      var program = try scan.pushdown.flatMap(Evaluator(context).program)
    else { return nil }
    program.grouping = grouping
    return ShardScan(program, on: ranges.removeFirst(), of: scan, layout, context.environment)
  }

  private func prepare() throws {
    let (access, evaluator) = (scan.access, Evaluator(context))
    if let (symbol, operand) = access.search {
      return try prepare(InvertedTerms.search(symbol, evaluator.value(of: operand)))
    }
    var prefixes: [[Datum]] = [[]]
    for (expression, isList) in access.prefix {
      let value = try evaluator.value(of: expression)
      let alternatives = (isList && !value.isNull ? value.array.elements : [value]).filter { !$0.isNull }
      prefixes = prefixes.flatMap { prefix in alternatives.map { prefix + [$0] } }
    }
    func ordered(_ keys: [[UInt8]]) -> [[UInt8]] {
      keys.count < 2 ? keys : Set(keys).sorted { ($0.compare($1) < 0) != access.isBackward }
    }
    guard !access.isPoint else { return points = ordered(prefixes.compactMap(layout.uniqueKey))[...] }
    var bounds = try [access.lower, access.upper].map {
      try $0.map { (value: try evaluator.value(of: $0.value), isInclusive: $0.isInclusive) }
    }
    guard !bounds.contains(where: { $0?.value.isNull == true }) else { return }
    if layout.index?.columns.element(wrapping: access.prefix.count)?.isDescending == true { bounds.reverse() }
    let found = prefixes.compactMap { values -> KeyRange? in
      guard let start = layout.keyPrefix(values) else { return nil }
      // A bound that cannot be encoded is left out. The filter above the scan applies it.
      let keys = bounds.map { bound in bound.flatMap { layout.keyPrefix(values + [$0.value]) } }
      return KeyRange(
        lower: keys[0].map { bounds[0]?.isInclusive == true ? $0 : prefixEnd($0) } ?? start,
        upper: keys[1].map { bounds[1]?.isInclusive == true ? prefixEnd($0) : $0 } ?? prefixEnd(start),
        isDescending: access.isBackward)
    }
    ranges = Set(found.filter { !$0.isEmpty }).sorted { ($0.lower.compare($1.lower) < 0) != access.isBackward }[...]
  }

  private func prepare(_ search: InvertedTerms.Search) throws {
    let (environment, memory) = (context.environment, MemoryReservation(context.environment.memory))
    let index = try environment.layout(of: scan.table, index: scan.access.index)
    func rowKeys(of term: [UInt8]) throws -> Set<[UInt8]> {
      var keys: Set<[UInt8]> = []
      let start = index.keyPrefix(term: term)
      try environment.storage.scan(KeyRange(lower: start, upper: prefixEnd(start)), .ifSerializable) { entries in
        try memory.add(entries.reduce(0) { $0 + 64 + $1.row.count })
        keys.formUnion(try entries.map { try primary.rowKey(in: $0.row) })
      }
      return keys
    }
    var found: Set<[UInt8]> = []
    switch search {
    case .unrestricted: return ranges = [primary.wholeRange]
    case .any(let terms): for term in terms { found.formUnion(try rowKeys(of: term)) }
    case .all(let terms):
      found = try rowKeys(of: terms[0])
      // A few candidates are cheaper to check than another term is to read.
      for term in terms.dropFirst().prefix(8) where found.count > 16 { found.formIntersection(try rowKeys(of: term)) }
    }
    (points, pointMemory) = (found.sorted { $0.compare($1) < 0 }[...], memory)
  }

  private func readPoints() throws -> [KeyedRow] {
    let (keys, environment) = (Array(points.prefix(pageRows)), context.environment)
    points = points.dropFirst(keys.count)
    let locks = scan.locksRow && environment.readsLatest
    if locks { try context.writes.lock(keys) }
    return zip(keys, try locks ? keys.map { context.writes[$0] } : environment.get(keys)).compactMap { key, row in
      row.map { KeyedRow(key: key, row: $0) }
    }
  }

  /// Reads a page of each of the first ranges. The pages after an incomplete one are dropped, to keep the order.
  private func readRanges() throws -> [KeyedRow] {
    let count = min(ranges.count, rangesPerRequest, 1 + pageRows / 16)
    let calls = ranges.prefix(count).map { SessionCall.scan($0, limit: pageRows, .ifSerializable) }
    rangesPerRequest = min(2 * rangesPerRequest, 32)
    var rows: [KeyedRow] = []
    for page in try context.environment.storage.execute(calls).map(\.page) {
      rows += page.rows
      guard let rest = page.rest else {
        ranges.removeFirst()
        continue
      }
      (ranges[ranges.startIndex], rangesPerRequest) = (rest, 1)
      break
    }
    return rows
  }

  private func lookUp(_ entries: [KeyedRow]) throws -> [KeyedRow] {
    let keys = try entries.map { try primary.rowKey(in: $0.row) }
    return try zip(keys, context.environment.storage.get(keys)).map { key, row in
      guard let row else { throw primary.corruption }
      return KeyedRow(key: key, row: row)
    }
  }
}
