import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes
import FSSchema
import FSTables

/// The place in an index of the rows that can conflict with one row: those that agree with it in the columns `WITH =`.
///
/// In a B-tree or a hash index, all columns are such, and the group consists of the ordinary entries. An inverted index has a separate
/// entry for each column, so each row gets a further one:
///
///     7E | hash of the columns WITH = | extent of the first range WITH && or -|- | key of the row
package struct ConflictGroup {
  /// The start of the keys of all entries in the group.
  package let prefix: [UInt8]
  /// If set, only a row with an overlapping extent can conflict.
  package private(set) var extent: Extent?
  /// The code of the further entry in an inverted index.
  package private(set) var code: [UInt8]?

  /// No column of an index has this number.
  private static let mark: UInt8 = 0x7E

  /// Returns nil if a row with these values in the index's columns conflicts with nothing.
  package init?(_ values: [Datum], in layout: TableLayout) {
    guard let index = layout.index, let rule = index.conflicts,
      !index.nullsAreDistinct || !values.contains(where: { $0.isNull })
    else { return nil }
    guard index.method.isInverted else {
      guard let start = layout.keyPrefix(values) else { return nil }
      prefix = start
      return
    }
    var equal: [UInt8] = []
    var extents: [Extent] = []
    for (symbol, value) in zip(rule.operators, values) {
      if symbol == "=" {
        KeyCodec.append(value, to: &equal)
      } else if case .ranges(let ranges) = value {
        guard let extent = Extent(ranges) else { return nil }
        extents.append(extent)
      }
    }
    let start: [UInt8] = [Self.mark] + KeyCodec.hash(equal)
    prefix = layout.keyPrefix(code: start)
    extent = extents.first
    code = start + (extents.first?.code ?? [])
  }

  /// The key whose lock stands for the group. No entry has it, because each continues with the key of its row.
  package var lockKey: [UInt8] { prefix + KeyValueTable.keyTerminator }

  package var keyRanges: [KeyRange] {
    extent?.keyRanges(after: prefix) ?? [KeyRange(lower: prefix, upper: prefixEnd(prefix))]
  }
}
