/// A cluster that several paths use. Each is built at its first use, and the program has only one thread.
enum Fixture {
  case oneTable, manyTables, sql

  nonisolated(unsafe) static let oneTableTrio = Trio()
  nonisolated(unsafe) static let manyTablesTrio = Trio(tables: 64)
  nonisolated(unsafe) static let sqlConnection = Accounts.connect()

  /// Builds the cluster now, so that the processes that are forked afterwards inherit it.
  func build() {
    switch self {
    case .oneTable: Self.oneTableTrio.settle()
    case .manyTables: Self.manyTablesTrio.settle()
    case .sql: Self.sqlConnection.settle()
    }
  }
}
