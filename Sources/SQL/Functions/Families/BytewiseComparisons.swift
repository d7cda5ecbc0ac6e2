import FSSQLTypes

/// The comparisons that ignore collations and equivalent spellings: `~<~` and its siblings for text, and `*=` and its siblings for
/// records.
enum BytewiseComparisons {
  static func add(to table: inout FunctionTable) {
    for comparison in Comparison.allCases {
      table.add("*" + comparison.rawValue, [.record, .record], .bool) { call in
        .bool(comparison.holds(for: try compare(call[0].record, call[1].record, call.context)))
      }
      for type in [SQLType.text, .bpchar] where comparison != .equal && comparison != .notEqual {
        table.add("~\(comparison.rawValue)~", [type, type], .bool) {
          .bool(comparison.holds(for: $0[0].compare($0[1])))
        }
      }
    }
  }

  /// The order is total, but has no meaning. As in PostgreSQL, numbers are compared by their bits. Throws 42804.
  private static func compare(_ left: Record, _ right: Record, _ context: any FunctionContext) throws -> Int {
    for position in 0..<min(left.values.count, right.values.count) {
      let type = left.fields[position].type
      guard type == right.fields[position].type else {
        throw SQLError(.datatypeMismatch, "cannot compare dissimilar column types at record column \(position + 1)")
      }
      switch (left.values[position], right.values[position]) {
      case (let a, let b) where a.isIdentical(to: b): continue
      case (.null, _): return 1
      case (_, .null): return -1
      case (.int(let a), .int(let b)): return UInt64(bitPattern: a) < UInt64(bitPattern: b) ? -1 : 1
      case (.float(let a), .float(let b)): return a.bitPattern < b.bitPattern ? -1 : 1
      case (let a, let b) where a != b: return a.compare(b)
      case (let a, let b):
        let texts = try [a, b].map { try TextFormat.format($0, as: type, StandardStyleContext(context)) }
        return texts[0].lexicographicallyPrecedes(texts[1]) ? -1 : 1
      }
    }
    guard left.values.count == right.values.count else {
      throw SQLError(.datatypeMismatch, "cannot compare record types with different numbers of columns")
    }
    return 0
  }
}
