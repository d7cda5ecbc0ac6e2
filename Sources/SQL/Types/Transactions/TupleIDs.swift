/// The values that `ctid` can have, and how they compare with the bounds of pages (Docs/SQL/System-columns.md).
///
/// PostgreSQL's clients take a `tid` apart, and some store the block in a signed 32-bit integer and the offset in a signed 16-bit one.
/// The values therefore stay within ranges that such clients can represent.
package enum TupleIDs {
  /// Far from the small numbers that scripts for PostgreSQL have as literals, and below 2³¹.
  package static let handleBlocks = 1 << 30..<1 << 31
  /// A page of PostgreSQL has at most 291 rows, and numbers them from 1.
  package static let offsets = 1...256
  /// Stands for every row in a comparison with the bound of a page. `relpages` is 0, so clients expect all rows in the first page.
  package static let inFirstPage = make(block: 0, offset: 1)

  package static func make(block: Int, offset: Int) -> Datum { TransactionTypes.tid(UInt64(block << 16 | offset)) }

  package static func parts(of tid: Datum) -> (block: Int, offset: Int) {
    let number = Int(TransactionTypes.number(tid))
    return (number >> 16, number & 0xFFFF)
  }

  /// Whether a `tid` is before or after the whole first page, and cannot be a `ctid`. Ranges with such bounds divide a table
  /// without losing or repeating a row: `(0,0)` to `(1000,0)` has all rows, and `(1000,0)` to `(2000,0)` has none.
  package static func isPageBound(_ tid: Datum) -> Bool {
    let (block, offset) = parts(of: tid)
    return block == 0 ? !(1...291).contains(offset) : !handleBlocks.contains(block)
  }
}
