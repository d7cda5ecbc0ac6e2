import FSAPI
import FSEncoding
import FSSQLCatalog
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables
import Synchronization

/// Supplies the keys of the rows that an inverted index, or a union or an intersection of indexes, finds.
///
/// All keys are collected before the first row is read. A row is therefore returned once, even if several indexes have it or the
/// statement changes its entries. The filter above the scan checks every condition, so the keys may include other rows.
final class SearchedKeys: KeySource {
  private let search: any IndexSearch
  private let context: ExecutionContext
  private var memory: MemoryReservation?
  /// Nil until the search has run.
  private var remaining: ArraySlice<RowKey>?

  init(_ scan: Scan, _ compiler: ExpressionCompiler) throws {
    search = try Self.compile(scan.access, of: scan.table, isPart: false, compiler)
    context = compiler.context
  }

  private static func compile(_ access: Access, of table: TableDescriptor, isPart: Bool, _ compiler: ExpressionCompiler)
    throws -> any IndexSearch
  {
    if let combination = access.combination {
      let parts = try combination.parts.map { try compile($0, of: table, isPart: true, compiler) }
      return combination.kind == .union ? UnionSearch(parts: parts) : IntersectionSearch(parts: parts)
    }
    compiler.context.compiledBytes += 512
    let search: any IndexSearch =
      try TermSearch(access, of: table, compiler) ?? RangeSearch(access, of: table, compiler)
    return isPart ? CountedSearch(search: search, index: (access.index ?? table.primaryKey)?.oid ?? table.oid) : search
  }

  func supply(_ keys: ScanKeys, in layout: TableLayout, _ environment: any ExecutionEnvironment) throws -> Bool {
    guard let found = try remaining ?? search.rowKeys(context.reservation(&memory), environment)?[...] else {
      memory = nil
      keys.ranges = [layout.wholeRange]
      return false
    }
    for key in found.prefix(Batch.sizeMax) { keys.points.append(try layout.stateKey(of: key)) }
    remaining = found.dropFirst(Batch.sizeMax)
    return found.count > Batch.sizeMax
  }

  func reset() {
    remaining = nil
    memory = nil
  }
}

private protocol IndexSearch {
  /// Returns distinct keys in ascending order, which are charged to `memory`. Nil stands for all rows.
  func rowKeys(_ memory: MemoryReservation, _ environment: any ExecutionEnvironment) throws -> [RowKey]?
}

/// Adds each run to the statistics of an index.
private struct CountedSearch: IndexSearch {
  let search: any IndexSearch
  let index: OID

  func rowKeys(_ memory: MemoryReservation, _ environment: any ExecutionEnvironment) throws -> [RowKey]? {
    let usage: UsageCounters? = environment.usage(of: index)
    usage?.scans.wrappingAdd(1, ordering: .relaxed)
    return try search.rowKeys(memory, environment)
  }
}

private struct UnionSearch: IndexSearch {
  let parts: [any IndexSearch]

  func rowKeys(_ memory: MemoryReservation, _ environment: any ExecutionEnvironment) throws -> [RowKey]? {
    var lists: [[RowKey]] = []
    for part in parts {
      guard let keys = try part.rowKeys(memory, environment) else { return nil }
      lists.append(keys)
    }
    return try KeyCounts(merging: lists[...], environment).keys
  }
}

private struct IntersectionSearch: IndexSearch {
  let parts: [any IndexSearch]

  /// A few rows are cheaper to check than another index is to read.
  private static let checkedRowsMax = 8

  func rowKeys(_ memory: MemoryReservation, _ environment: any ExecutionEnvironment) throws -> [RowKey]? {
    var found: [RowKey]?
    for part in parts where found?.count ?? .max > Self.checkedRowsMax {
      guard let keys = try part.rowKeys(memory, environment) else { continue }
      var common = try KeyCounts(merging: [found ?? keys], environment)
      common.count(keys)
      common.removeKeys(countedLessThan: 2)
      found = common.keys
    }
    return found
  }
}

/// Searches an inverted index.
private final class TermSearch: IndexSearch {
  private let conditions: [(terms: InvertedTerms, symbol: String, operand: ScalarExpression, isList: Bool)]
  private var index: ResolvedLayout

  /// Returns nil for any other index.
  init?(_ access: Access, of table: TableDescriptor, _ compiler: ExpressionCompiler) throws {
    guard let search = access.search, let used = access.index else { return nil }
    conditions = try search.map {
      let terms = try InvertedTerms(used, column: $0.column, type: $0.type)
      return (terms, $0.symbol, try ScalarExpression($0.operand, compiler), $0.isList)
    }
    index = ResolvedLayout(table, index: used)
  }

  func rowKeys(_ memory: MemoryReservation, _ environment: any ExecutionEnvironment) throws -> [RowKey]? {
    var searches: [InvertedTerms.Search] = []
    for (terms, symbol, operand, isList) in conditions {
      let value = try operand.value()
      environment.charge(work: 4 * value.byteCount)
      let operands = isList && !value.isNull ? value.array.elements : [value]
      let found = try operands.compactMap {
        try terms.search(symbol, $0, environment, threshold: environment.similarityThreshold)
      }
      if found.count == operands.count { searches.append(found.count == 1 ? found[0] : .atLeast(1, of: found)) }
    }
    guard let search = InvertedTerms.Search.every(searches) else { return nil }
    return try PostingSearch(in: index.resolve(environment), memory, environment).keys(matching: search)
  }
}

/// Reads points or ranges of an ordered index, a hash index or the primary key.
private final class RangeSearch: IndexSearch {
  private let keys: ScanKeys
  private let isSecondary: Bool
  private var index: ResolvedLayout
  private let reader = RangeReader()
  private let block = RowBlock(keepsKeys: true)

  init(_ access: Access, of table: TableDescriptor, _ compiler: ExpressionCompiler) throws {
    keys = try ScanKeys(access, of: table, compiler)
    isSecondary = access.index != nil
    index = ResolvedLayout(table, index: access.index)
  }

  func rowKeys(_ memory: MemoryReservation, _ environment: any ExecutionEnvironment) throws -> [RowKey]? {
    defer {
      keys.reset()
      reader.reset()
      block.reset()
    }
    let layout = try index.resolve(environment)
    try keys.compute(for: layout, environment)
    var found: [RowKey] = []
    if !isSecondary {
      for key in keys.points { found.append(key.withUnsafeBytes { RowKey($0.rest(StateKey.rowPrefixBytes)) }) }
    } else if !keys.points.isEmpty {
      for case (let key, let entry?) in zip(keys.points, try environment.storage.get(keys.points)) {
        found.append(try withBytes(key, entry) { try layout.rowKey(entryKey: $0, entry: $1) })
      }
    }
    try memory.add(found.reduce(0) { $0 + $1.byteCount })
    if !keys.ranges.isEmpty { reader.begin(&keys.ranges, .ifSerializable, environment.storage) }
    while !reader.isFinished {
      // The estimate was too low. Reading all rows needs no memory.
      guard memory.bytes < Access.Combination.keyBytesMax else { return nil }
      try environment.checkInterrupt()
      try reader.read(rowsMax: Batch.sizeMax, into: block, environment.storage)
      environment.charge(work: 2 * block.count)
      for position in 0..<block.count {
        found.append(
          isSecondary
            ? try layout.rowKey(entryKey: block.key(at: position), entry: block.row(at: position))
            : RowKey(block.key(at: position).rest(StateKey.rowPrefixBytes)))
      }
      try memory.add(found.suffix(block.count).reduce(0) { $0 + $1.byteCount })
    }
    return KeyCounts(sorting: found).keys
  }
}
