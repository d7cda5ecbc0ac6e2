import FSPrimitives
import FSSQLTypes

/// Locks a table in all eight modes, and checks that no two sessions hold conflicting ones. It requires a run that loses no locks.
///
/// A transaction holds one mode at a time, and releases it by a rollback to a savepoint. A lock that remained would cause a deadlock.
final class TableLockWorkload {
  private unowned let clients: SQLClients
  private let table: String
  /// The positions in `modes` of the locks that sessions hold.
  private var held: [Int] = []

  /// Each mode, and the positions of those that it conflicts with.
  private static let modes: [(name: String, conflicts: [Int])] = [
    ("access share", [7]), ("row share", [6, 7]), ("row exclusive", [4, 5, 6, 7]),
    ("share update exclusive", [3, 4, 5, 6, 7]), ("share", [2, 3, 5, 6, 7]), ("share row exclusive", Array(2...7)),
    ("exclusive", Array(1...7)), ("access exclusive", Array(0...7)),
  ]

  init(_ clients: SQLClients, table: String) {
    self.clients = clients
    self.table = table
  }

  func act(_ connection: SQLConnection) throws(SQLError) {
    try connection.query("begin; savepoint s")
    for _ in 0..<2 {
      let position = clients.pick(Array(Self.modes.indices))
      let mode = Self.modes[position]
      try connection.query("lock \(table) in \(mode.name) mode")
      for other in held where mode.conflicts.contains(other) {
        clients.world.fail(
          "table locks exclude each other", "\(mode.name) was granted beside \(Self.modes[other].name)")
      }
      held.append(position)
      connection.sleep(.milliseconds(clients.random.below(100)))
      if let index = held.firstIndex(of: position) { held.remove(at: index) }
      try connection.query("rollback to s")
    }
    try connection.query("commit")
  }
}
