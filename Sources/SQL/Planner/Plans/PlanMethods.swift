import FSSQLTypes

/// The ways of reading, ordering and joining rows that the parameters `enable_*` can disable.
///
/// As in PostgreSQL, a disabled method only costs more than any other, so it is still used if there is no alternative.
package struct PlanMethods: OptionSet, Sendable {
  package let rawValue: UInt8

  package init(rawValue: UInt8) { self.rawValue = rawValue }

  package static var sequentialScan: Self { Self(rawValue: 1) }
  package static var indexScan: Self { Self(rawValue: 2) }
  package static var indexOnlyScan: Self { Self(rawValue: 4) }
  package static var invertedScan: Self { Self(rawValue: 8) }
  package static var sort: Self { Self(rawValue: 16) }
  package static var hashJoin: Self { Self(rawValue: 32) }
  package static var indexJoin: Self { Self(rawValue: 64) }

  package static let parameters: [(name: String, method: PlanMethods)] = [
    ("enable_seqscan", .sequentialScan), ("enable_indexscan", .indexScan), ("enable_indexonlyscan", .indexOnlyScan),
    ("enable_bitmapscan", .invertedScan), ("enable_sort", .sort), ("enable_hashjoin", .hashJoin),
    ("enable_nestloop", .indexJoin),
  ]

  /// Returns the additional cost of a method, if this is the set of disabled ones.
  package func penalty(for method: PlanMethods) -> Double { contains(method) ? 1e10 : 0 }
}
