import FSSQLStorage
import FSSQLTypes
import FSSchema

/// What a rollback to a savepoint restores in the session. The node restores the rows and the locks.
struct Savepoint {
  let name: String
  let number: Cursors.SavepointNumber
  let settings: (current: Settings, committed: Settings)
  let isReadOnly: Bool
  let definitions: DefinitionChanges.Mark
  let foreignKeys: ForeignKeyChecks.State
  let triggers: TriggerDispatcher.State
  let records: ChangeRecorder.Mark
  /// Pays for the copies above, which stop sharing storage with the originals when those change.
  let memory: MemoryReservation
}

/// The savepoints of a transaction, oldest first. A name that occurs more than once means its latest savepoint.
///
/// Invariants:
///
/// 1. The numbers increase.
/// 2. A savepoint includes the catalog writes of all earlier ones.
struct SavepointStack {
  private var savepoints: [Savepoint] = []

  var count: Int { savepoints.count }
  var isEmpty: Bool { savepoints.isEmpty }
  var innermost: Savepoint? { savepoints.last }

  mutating func push(_ new: Savepoint) {
    if let last = savepoints.indices.last {
      precondition(savepoints[last].number < new.number, "the numbers of savepoints increase")
      precondition(
        savepoints[last].definitions.writeCount <= new.definitions.writeCount,
        "a savepoint includes the catalog writes of earlier ones")
    }
    savepoints.append(new)
  }

  /// Throws 3B001.
  func position(of name: String) throws -> Int {
    guard let position = savepoints.lastIndex(where: { Name($0.name) == Name(name) }) else {
      throw SQLError(.invalidSavepoint, "savepoint \"\(name)\" does not exist")
    }
    return position
  }

  subscript(position: Int) -> Savepoint { savepoints[position] }

  /// Removes a savepoint and all later ones.
  mutating func release(at position: Int) {
    precondition(savepoints.indices.contains(position), "a savepoint exists until it is released")
    savepoints.removeSubrange(position...)
  }

  /// Removes the later savepoints and returns this one, which can be rolled back to again.
  mutating func rollBack(to position: Int) -> Savepoint {
    precondition(savepoints.indices.contains(position), "a savepoint outlasts the rollback to it")
    savepoints.removeSubrange((position + 1)...)
    return savepoints[position]
  }
}
