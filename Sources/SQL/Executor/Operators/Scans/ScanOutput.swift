import FSSQLStorage
import FSSQLTypes
import FSTables
import FSVectors

/// The vectors that a scan fills. It completes decoded rows by reading their large values.
///
/// A thousand rows can point to gigabytes. Rows with pointers are therefore held back, and are returned in pieces with about
/// `LargeValueReader.batchBytes` of values, which are read together. No value is read before its row is wanted.
final class ScanOutput {
  private final class HeldRows {
    let vectors: [Vector]
    var rest: Range<Int>
    /// Sorted by row.
    var pointers: ArraySlice<DecodedRows.Pointer>
    let layout: TableLayout
    let source: LargeValueReader.Source
    let reader = LargeValueReader()

    init(_ rows: DecodedRows, in taken: [Vector], _ layout: TableLayout, from source: LargeValueReader.Source) {
      vectors = taken.map { vector in
        let held = Vector()
        held.swapContents(with: vector)
        return held
      }
      rest = 0..<rows.count
      pointers = rows.pointers.sorted { ($0.row, $0.column) < ($1.row, $1.column) }[...]
      self.layout = layout
      self.source = source
    }

    /// The row after the one whose values fill the next piece.
    var endOfPiece: Int {
      var bytes = 0
      for pointer in pointers {
        bytes += pointer.target.byteCount
        if bytes >= LargeValueReader.batchBytes { return pointer.row + 1 }
      }
      return rest.upperBound
    }
  }

  let vectors: [Vector]
  private var held: HeldRows?

  init(_ vectors: [Vector]) { self.vectors = vectors }

  /// Whether `nextHeld` must be called before further rows are decoded.
  var isHolding: Bool { held != nil }

  func reset() { held = nil }

  /// Accepts rows that have been decoded into the vectors. Returns their number, or 0 if it holds them back.
  func accept(
    _ rows: DecodedRows, of layout: TableLayout, from source: LargeValueReader.Source = .snapshot,
    _ environment: any ExecutionEnvironment
  ) -> Int {
    if rows.valueBytesMax > SQLLimits.smallValueBytes { environment.noteValue(bytes: rows.valueBytesMax) }
    guard !rows.pointers.isEmpty else { return rows.count }
    held = HeldRows(rows, in: vectors, layout, from: source)
    return 0
  }

  /// Puts up to `wanted` held rows into the empty vectors, and returns their number. Returns 0 when none is left, because the values
  /// of the last piece are paid for until then.
  func nextHeld(wanted: Int, _ environment: any ExecutionEnvironment) throws -> Int {
    guard let rows = held, !rows.rest.isEmpty else {
      held = nil
      return 0
    }
    rows.reader.release()
    let start = rows.rest.lowerBound
    let end = min(rows.rest.prefix(wanted).upperBound, rows.endOfPiece)
    for (vector, source) in zip(vectors, rows.vectors) { vector.take(Rows(start..<end), from: source) }
    rows.rest = end..<rows.rest.upperBound
    let due = rows.pointers.prefix { $0.row < end }
    rows.pointers = rows.pointers.dropFirst(due.count)
    let unread = due.compactMap { $0.staysUnread ? $0.target.column : nil }
    let values = try rows.reader.values(
      due.map { $0.target }, of: rows.layout, from: rows.source, unread: unread, environment)
    for (pointer, value) in zip(due, values) { vectors[pointer.column][pointer.row - start] = value }
    return end - start
  }
}
