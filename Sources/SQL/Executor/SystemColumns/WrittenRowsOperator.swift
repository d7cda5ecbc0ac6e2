import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes

/// The changes that the `TableWriter`s of one modification have made, and that its `WrittenRowsOperator` has yet to return.
final class WriteLog {
  enum Entry {
    case written(key: [UInt8], row: [UInt8], isUpdate: Bool)
    case deleted
  }

  var entries: [Entry] = []
}

/// Gives the `HiddenColumns` of a modification's output the values of the written rows, for system columns in RETURNING. A deleted
/// row keeps those that it had.
///
/// A modification writes its rows in the order in which it returns them, so the log needs no row numbers. The exception is routing,
/// which writes leaf by leaf, and moves a row by two changes. Such a modification gets one row at a time, and its last change counts.
final class WrittenRowsOperator: UnaryOperator {
  private let log = WriteLog()
  private let keys: Vector
  private let storedRows: Vector
  private let versions: Vector
  /// Those of the three that the input lacks.
  private let added: [Vector]
  private let isRouted: Bool
  private let isUpsert: Bool

  /// Whether the input of the modification must be limited to one row at a time. An upsert keeps the order within and across leaves.
  static func needsSingleRows(_ modification: Modification) -> Bool {
    modification.partitions != nil && modification.onConflict == nil
  }

  init(_ writer: ModifyOperator, _ modification: Modification, _ hidden: HiddenColumns) {
    let missing = VectorSet(hidden.all.filter { writer.output[$0] == nil })
    let output = writer.output.beside(missing)
    keys = output.vector(of: hidden.key)
    storedRows = output.vector(of: hidden.row)
    versions = output.vector(of: hidden.version)
    added = missing.vectors
    isRouted = Self.needsSingleRows(modification)
    isUpsert = modification.onConflict != nil
    super.init(writer, passingOn: output)
    writer.writer.log = log
  }

  override func produce(wanted: Int) throws -> Int? {
    guard let count = try input.next(wanted) else { return nil }
    if isRouted { log.entries = Array(log.entries.suffix(count)) }
    precondition(count <= log.entries.count, "each row that a modification returns has been written")
    for vector in added {
      vector.removeAll()
      vector.append(.null, count: count)
    }
    for row in 0..<count {
      var version = RowVersion(writtenBy: .own)
      switch log.entries[row] {
      case .written(let key, let stored, let isUpdate):
        keys[row] = .bytes(key)
        storedRows[row] = .bytes(stored)
        version.isReplaced = isUpdate && isUpsert
      case .deleted:
        if !versions.isNull(at: row) { version = RowVersion(versions[row]) }
        version.isReplaced = true
      }
      versions[row] = version.datum
    }
    log.entries.removeFirst(count)
    return count
  }

  override func release() {
    super.release()
    log.entries = []
    added.reset()
  }
}
