import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Finds the keys of the rows that may satisfy a condition, by the terms of an inverted index.
struct InvertedSearch {
  private let conditions: [(terms: InvertedTerms, symbol: String, operand: ScalarExpression)]
  private var index: ResolvedLayout

  /// A few candidates are cheaper to check than another term is to read.
  private static let candidatesMin = 16
  private static let furtherTermsMax = 8

  /// Returns nil unless the scan uses an inverted index.
  init?(_ scan: Scan, _ compiler: ExpressionCompiler) throws {
    guard let search = scan.access.search, let used = scan.access.index else { return nil }
    conditions = try search.map {
      (try InvertedTerms(used, column: $0.column, type: $0.type), $0.symbol, try ScalarExpression($0.operand, compiler))
    }
    index = ResolvedLayout(scan.table, index: scan.access.index)
  }

  /// Returns the keys in `table` in ascending order, or nil if any row can match. They are charged to `memory`.
  mutating func rowKeys(in table: TableLayout, _ memory: MemoryReservation, _ environment: any ExecutionEnvironment)
    throws -> [[UInt8]]?
  {
    environment.leaveLane()
    let searches = try conditions.compactMap {
      try $0.terms.search($0.symbol, $0.operand.value(), environment, threshold: environment.similarityThreshold)
    }
    guard let search = InvertedTerms.Search.every(searches) else { return nil }
    let index = try index.resolve(environment)
    func rowKeys(of code: [UInt8], _ extent: Extent?) throws -> Set<[UInt8]> {
      var keys: Set<[UInt8]> = []
      let start = index.keyPrefix(code: code)
      if let extent {
        var scan = SkipScan(until: prefixEnd(start), .ifSerializable, environment.storage)
        for range in extent.keyRanges(after: start) {
          try scan.forEach(in: range) { entry in
            guard extent.overlaps(key: entry.key, after: start) else { return true }
            try memory.add(64 + entry.row.count)
            keys.insert(try table.rowKey(in: entry.row))
            return true
          }
        }
        return keys
      }
      try environment.storage.scan(KeyRange(lower: start, upper: prefixEnd(start)), .ifSerializable) { entries in
        try memory.add(entries.reduce(0) { $0 + 64 + $1.row.count })
        keys.formUnion(try entries.map { try table.rowKey(in: $0.row) })
      }
      return keys
    }
    return try Self.evaluate(search, read: rowKeys(of:_:), environment).sorted { $0.compare($1) < 0 }
  }

  private static func evaluate(
    _ search: InvertedTerms.Search, read: ([UInt8], Extent?) throws -> Set<[UInt8]>,
    _ environment: any ExecutionEnvironment
  ) throws -> Set<[UInt8]> {
    try StackGuard.check()
    try environment.checkInterrupt()
    switch search {
    case .code(let code): return try read(code, nil)
    case .overlapping(let extent, let code): return try read(code, extent)
    case .all(let parts):
      var found = try evaluate(parts[0], read: read, environment)
      for part in parts.dropFirst().prefix(furtherTermsMax) where found.count > candidatesMin {
        found.formIntersection(try evaluate(part, read: read, environment))
      }
      return found
    case .atLeast(let needed, let parts):
      // The order of iteration does not change the resulting set.
      var counts: [[UInt8]: Int] = [:]
      for part in parts {
        for key in try evaluate(part, read: read, environment) { counts[key, default: 0] += 1 }
      }
      try environment.checkInterrupt()
      return Set(counts.filter { $0.value >= needed }.keys)
    }
  }
}
