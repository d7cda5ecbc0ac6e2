import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes
import FSSchema
import FSTables

/// Finds the keys of the rows that may satisfy a condition, by the terms of an inverted index.
struct InvertedSearch {
  private let symbol: String
  private let operand: ScalarExpression
  private var index: ResolvedLayout

  /// A few candidates are cheaper to check than another term is to read.
  private static let candidatesMin = 16
  private static let furtherTermsMax = 8

  /// Returns nil unless the scan uses an inverted index.
  init?(_ scan: Scan, _ compiler: ExpressionCompiler) throws {
    guard let search = scan.access.search else { return nil }
    symbol = search.symbol
    operand = try ScalarExpression(search.operand, compiler)
    index = ResolvedLayout(scan.table, index: scan.access.index)
  }

  /// Returns the keys in `table` in ascending order, or nil if any row can match. They are charged to `memory`.
  mutating func rowKeys(in table: TableLayout, _ memory: MemoryReservation, _ environment: any ExecutionEnvironment)
    throws -> [[UInt8]]?
  {
    environment.leaveLane()
    let search = InvertedTerms.search(symbol, try operand.value())
    let index = try index.resolve(environment)
    func rowKeys(of term: [UInt8]) throws -> Set<[UInt8]> {
      var keys: Set<[UInt8]> = []
      let start = index.keyPrefix(term: term)
      try environment.storage.scan(KeyRange(lower: start, upper: prefixEnd(start)), .ifSerializable) { entries in
        try memory.add(entries.reduce(0) { $0 + 64 + $1.row.count })
        keys.formUnion(try entries.map { try table.rowKey(in: $0.row) })
      }
      return keys
    }
    var found: Set<[UInt8]> = []
    switch search {
    case .unrestricted: return nil
    case .any(let terms): for term in terms { found.formUnion(try rowKeys(of: term)) }
    case .all(let terms):
      found = try rowKeys(of: terms[0])
      for term in terms.dropFirst().prefix(Self.furtherTermsMax) where found.count > Self.candidatesMin {
        found.formIntersection(try rowKeys(of: term))
      }
    }
    return found.sorted { $0.compare($1) < 0 }
  }
}
