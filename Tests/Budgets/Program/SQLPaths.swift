/// The tables that the SQL paths use: accounts with a secondary index on their owner, and the branches that they belong to.
/// Payments have a serial key and a foreign key. Tellers and the history complete the tables of TPC-B.
enum Accounts {
  static let count = 1000
  static let branches = 10
  static let tellers = 20

  /// Returns a session on a new cluster that holds the tables.
  static func connect() -> SQLConnection {
    let connection = SQLConnection()
    connection.query("create table branches (id int primary key, name text not null, total bigint not null default 0)")
    connection.query(
      "create table accounts (id int primary key, branch int not null, owner text not null, balance bigint not null)")
    connection.query("create index on accounts (owner)")
    connection.query("insert into branches select n, 'branch ' || n from generate_series(0, \(branches - 1)) n")
    connection.query(
      "create table payments (id serial primary key, account int not null references accounts, amount int)")
    connection.query("create table tellers (id int primary key, total bigint not null default 0)")
    connection.query("create table history (teller int, branch int, account int, amount int, written timestamp)")
    connection.query("insert into tellers select n from generate_series(0, \(tellers - 1)) n")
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

/// A statement of a path.
struct MeasuredStatement {
  let text: String
  /// The command tag that every run must produce.
  let tag: String
  /// Returns the parameters for the number of an operation.
  var values: (Int) -> [String] = { _ in [] }

  static var begin: Self { Self(text: "begin", tag: "BEGIN") }
  static var commit: Self { Self(text: "commit", tag: "COMMIT") }
  static var updateAccount: Self {
    Self(text: "update accounts set balance = balance + 1 where id = $1", tag: "UPDATE 1") { ["\(Accounts.id($0))"] }
  }

  /// The statements of pgbench's TPC-B transaction.
  static var tpcb: [Self] {
    let select = Self(text: "select balance from accounts where id = $1", tag: "SELECT 1") { ["\(Accounts.id($0))"] }
    let teller = Self(text: "update tellers set total = total + 1 where id = $1", tag: "UPDATE 1") {
      ["\($0 % Accounts.tellers)"]
    }
    let branch = Self(text: "update branches set total = total + 1 where id = $1", tag: "UPDATE 1") {
      ["\($0 % Accounts.branches)"]
    }
    let history = Self(text: "insert into history values ($1, $2, $3, 1, current_timestamp)", tag: "INSERT 0 1") {
      ["\($0 % Accounts.tellers)", "\($0 % Accounts.branches)", "\(Accounts.id($0))"]
    }
    return [begin, updateAccount, select, teller, branch, history, commit]
  }
}

/// Prepared statements, each from Bind to the end of Sync. One operation runs all of them.
final class PreparedSQLPath: HotPath {
  let units: Int
  private let connection = Fixture.sqlConnection
  private let statements: [MeasuredStatement]
  private var number = 0

  init(_ statements: [MeasuredStatement], units: Int = 1) {
    self.units = units
    self.statements = statements
    for (position, statement) in statements.enumerated() { connection.prepare(statement.text, as: "s\(position)") }
  }

  convenience init(_ text: String, tag: String, units: Int = 1, values: @escaping (Int) -> [String] = { _ in [] }) {
    self.init([MeasuredStatement(text: text, tag: tag, values: values)], units: units)
  }

  func operate(_ count: Meter) {
    for (position, statement) in statements.enumerated() {
      let name = "s\(position)"
      let parameters: [[UInt8]?] = statement.values(number).map { Array($0.utf8) }
      count { connection.execute(name, parameters) }
      expect(connection.tag == statement.tag, "\(connection.tag ?? "no tag") in place of \(statement.tag)")
    }
    number += 1
    connection.settle()
  }
}

/// A select by primary key as a simple query. Each text is new to the session, so it is parsed and planned.
final class UnpreparedSQLPath: HotPath {
  let units = 1
  private let connection = Fixture.sqlConnection
  private var number = 0

  func operate(_ count: Meter) {
    let text = Array("select owner, balance from accounts where id = \(Accounts.id(number))".utf8)
    number += 1
    count { connection.query(text) }
    expect(connection.tag == "SELECT 1", "\(connection.tag ?? "no tag") in place of SELECT 1")
    connection.settle()
  }
}

/// COPY of rows in the order of their keys. The work that the nodes do after the reply, such as resolving the rows, is counted too.
final class CopyPath: HotPath {
  let units = 1000
  private let connection = Fixture.sqlConnection
  private var nextID = 0

  init() { connection.query("create table copied (id int primary key, name text)") }

  func operate(_ count: Meter) {
    let name = String(repeating: "x", count: 100)
    let data = (nextID..<nextID + units).flatMap { Array("\($0)\t\(name)\n".utf8) }
    nextID += units
    data.withUnsafeBytes { bytes in
      count {
        connection.copy("copy copied from stdin", from: bytes)
        connection.settle()
      }
    }
    expect(connection.tag == "COPY \(units)", "\(connection.tag ?? "no tag") in place of COPY \(units)")
  }
}
