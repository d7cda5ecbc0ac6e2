/// The tables that the SQL paths use: accounts with a secondary index on their owner, and the branches that they belong to.
enum Accounts {
  static let count = 1000
  static let branches = 10

  /// Returns a session on a new cluster that holds the tables.
  static func connect() -> SQLConnection {
    let connection = SQLConnection()
    connection.query("create table branches (id int primary key, name text not null)")
    connection.query(
      "create table accounts (id int primary key, branch int not null, owner text not null, balance bigint not null)")
    connection.query("create index on accounts (owner)")
    connection.query("insert into branches select n, 'branch ' || n from generate_series(0, \(branches - 1)) n")
    for first in stride(from: 0, to: count, by: 100) {
      connection.query(
        "insert into accounts select n, n % \(branches), 'owner ' || n, n * 7 "
          + "from generate_series(\(first), \(first + 99)) n")
    }
    connection.query("analyze")
    return connection
  }

  /// Returns the account of an operation. Consecutive operations are spread over the table.
  static func id(_ operation: Int) -> Int { operation * 37 % count }
}

/// A prepared statement, from Bind to the end of Sync.
final class PreparedSQLPath: HotPath {
  let units: Int
  private let connection = Accounts.connect()
  private let tag: String
  private let isInBlock: Bool
  private let values: (Int) -> [String]
  private var number = 0

  /// - Parameter tag: The command tag that every run must produce.
  /// - Parameter isInBlock: Runs the statement between BEGIN and COMMIT, which are counted too.
  /// - Parameter values: Returns the parameters for the number of an operation.
  init(
    _ text: String, tag: String, units: Int = 1, isInBlock: Bool = false,
    values: @escaping (Int) -> [String] = { _ in [] }
  ) {
    self.units = units
    self.tag = tag
    self.isInBlock = isInBlock
    self.values = values
    connection.prepare(text, as: "measured")
    connection.prepare("begin", as: "begin")
    connection.prepare("commit", as: "commit")
  }

  func operate(_ count: Meter) {
    let parameters: [[UInt8]?] = values(number).map { Array($0.utf8) }
    number += 1
    if isInBlock { execute("begin", [], expecting: "BEGIN", count) }
    execute("measured", parameters, expecting: tag, count)
    if isInBlock { execute("commit", [], expecting: "COMMIT", count) }
    connection.settle()
  }

  private func execute(_ name: String, _ parameters: [[UInt8]?], expecting tag: String, _ count: Meter) {
    count { connection.execute(name, parameters) }
    expect(connection.tag == tag, "\(connection.tag ?? "no tag") in place of \(tag)")
  }
}

/// A select by primary key as a simple query. Each text is new to the session, so it is parsed and planned.
final class UnpreparedSQLPath: HotPath {
  let units = 1
  private let connection = Accounts.connect()
  private var number = 0

  func operate(_ count: Meter) {
    let text = Array("select owner, balance from accounts where id = \(Accounts.id(number))".utf8)
    number += 1
    count { connection.query(text) }
    expect(connection.tag == "SELECT 1", "\(connection.tag ?? "no tag") in place of SELECT 1")
    connection.settle()
  }
}
