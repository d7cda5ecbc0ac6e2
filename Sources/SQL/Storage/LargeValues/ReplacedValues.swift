import FSPrimitives
import FSSQLCatalog
import FSSQLTypes
import FSTables

/// The large values of a locked row that is being updated or deleted.
///
/// In the row's `ChangedRow`, such a value is null until something needs it. If its column keeps its value, the new row
/// gets the same pointer, so that the value is neither read nor written.
package final class ReplacedValues {
  private struct Value {
    let pointer: ValuePointer
    /// The position of its column. Nil if that has been dropped.
    let position: Int?
    let isKept: Bool
  }

  private let values: [Value]

  /// Returns nil for a row without large values. `unchanged` has the positions of the columns that the new row inherits.
  @inline(__always) package static func of(
    _ stored: [UInt8], in layout: TableLayout, unchanged: @autoclosure () -> [Int]
  )
    throws -> ReplacedValues?
  {
    layout.hasPointers(stored) ? try ReplacedValues(stored, layout, unchanged: unchanged()) : nil
  }

  private init(_ stored: [UInt8], _ layout: TableLayout, unchanged: [Int]) throws {
    let isUnchanged = Set(unchanged)
    values = try layout.pointers(in: stored).map { pointer in
      let position = layout.decoder.index(ofColumn: pointer.column)
      return Value(pointer: pointer, position: position, isKept: position.map(isUnchanged.contains) ?? false)
    }
  }

  package var kept: [ValuePointer] { values.filter { $0.isKept }.map { $0.pointer } }

  package var removed: [ValuePointer] {
    #if PLANTED_BUGS
      if PlantedBug.valueFreedTooEarly.isPlanted { return values.map { $0.pointer } }
    #endif
    return values.filter { !$0.isKept }.map { $0.pointer }
  }

  package func keeps(_ position: Int) -> Bool { values.contains { $0.isKept && $0.position == position } }

  /// Returns the new row with null in place of the kept values.
  package func withoutKept(_ row: [Datum]) -> [Datum] {
    var row = row
    for value in values where value.isKept { if let position = value.position { row[position] = .null } }
    return row
  }

  /// Puts the missing values for which `isNeeded` is true into the old row, and those that are kept also into the new one.
  package func load(
    into change: inout ChangedRow, with read: ([ValuePointer]) throws -> [Datum],
    where isNeeded: (_ column: UInt16, _ isKept: Bool) -> Bool
  ) throws {
    let missing = missingValues(in: change, where: isNeeded)
    for (value, datum) in zip(missing, try read(missing.map { $0.pointer })) {
      guard let position = value.position else { continue }
      change.old?.values[position] = datum
      if value.isKept { change.new?[position] = datum }
    }
  }

  /// Returns the pointers that `load` would read.
  package func missing(in change: ChangedRow, where isNeeded: (_ column: UInt16, _ isKept: Bool) -> Bool)
    -> [ValuePointer]
  {
    missingValues(in: change, where: isNeeded).map { $0.pointer }
  }

  private func missingValues(in change: ChangedRow, where isNeeded: (_ column: UInt16, _ isKept: Bool) -> Bool)
    -> [Value]
  {
    values.filter { value in
      value.position.flatMap { change.old?.values[$0].isNull } == true && isNeeded(value.pointer.column, value.isKept)
    }
  }
}
