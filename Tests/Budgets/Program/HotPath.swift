import BudgetMeter

/// A code path of the product, prepared so that it can run repeatedly.
protocol HotPath: AnyObject {
  /// The number of units per operation, such as the commands in an entry or the rows in a page.
  var units: Int { get }

  /// Runs one operation, passing only the product's work to `count`. Traps on an unexpected outcome, so that an error
  /// path is never measured by mistake.
  func operate(_ count: Meter)
}

/// Runs work, and counts it unless the path is warming up.
struct Meter {
  let isCounting: Bool

  func callAsFunction(_ work: () -> Void) {
    guard isCounting else { return work() }
    withoutActuallyEscaping(work) { work in
      var work = work
      withUnsafeMutablePointer(to: &work) { place in
        fs_budget_counted({ $0?.assumingMemoryBound(to: (() -> Void).self).pointee() }, place)
      }
    }
  }
}

/// A path and its name on the command line and in budgets.json.
struct PathEntry {
  let name: String
  /// The unit that the counts refer to.
  let unit: String
  let warmUp: Int
  let operations: Int
  /// The shared cluster that the path uses, if any.
  var fixture: Fixture?
  let make: () -> any HotPath

  static var all: [PathEntry] {
    [
      PathEntry(name: "get", unit: "request", warmUp: 200, operations: 1000, fixture: .oneTable) {
        GetPath(atOnce: 1, isSecure: false)
      },
      PathEntry(name: "get-16", unit: "request", warmUp: 50, operations: 100, fixture: .oneTable) {
        GetPath(atOnce: 16, isSecure: false)
      },
      PathEntry(name: "get-16-literal", unit: "request", warmUp: 50, operations: 100, fixture: .oneTable) {
        GetPath(atOnce: 16, isSecure: false, token: .literal)
      },
      PathEntry(name: "get-16-fst1", unit: "request", warmUp: 50, operations: 100, fixture: .oneTable) {
        GetPath(atOnce: 16, isSecure: false, token: .literalJSON)
      },
      PathEntry(name: "get-tls", unit: "request", warmUp: 200, operations: 1000, fixture: .oneTable) {
        GetPath(atOnce: 1, isSecure: true)
      },
      PathEntry(name: "put-1", unit: "command", warmUp: 200, operations: 1000, fixture: .oneTable) {
        PutPath(atOnce: 1, on: Fixture.oneTableTrio)
      },
      PathEntry(name: "put-64", unit: "command", warmUp: 20, operations: 40, fixture: .oneTable) {
        PutPath(atOnce: 64, on: Fixture.oneTableTrio)
      },
      PathEntry(name: "put-tables", unit: "command", warmUp: 20, operations: 40, fixture: .manyTables) {
        PutPath(atOnce: 64, on: Fixture.manyTablesTrio)
      },
      PathEntry(name: "put-history", unit: "command", warmUp: 20, operations: 40) {
        PutPath(atOnce: 64, on: Trio(retention: .seconds(3600)))
      },
      PathEntry(name: "follower-1", unit: "command", warmUp: 200, operations: 1000, fixture: .oneTable) {
        FollowerPath(atOnce: 1, on: Fixture.oneTableTrio)
      },
      PathEntry(name: "follower-64", unit: "command", warmUp: 20, operations: 40, fixture: .oneTable) {
        FollowerPath(atOnce: 64, on: Fixture.oneTableTrio)
      },
      PathEntry(name: "follower-tables", unit: "command", warmUp: 20, operations: 40, fixture: .manyTables) {
        FollowerPath(atOnce: 64, on: Fixture.manyTablesTrio)
      },
      PathEntry(name: "scan-row", unit: "row", warmUp: 20, operations: 100, fixture: .oneTable) { ScanPath() },
      PathEntry(name: "batch-row", unit: "row", warmUp: 20, operations: 100) { BatchPath() },
      PathEntry(name: "journal-record", unit: "record", warmUp: 50, operations: 200) { JournalPath() },
      PathEntry(name: "store-insert", unit: "row", warmUp: 500, operations: 4000) { StoreInsertPath() },
      PathEntry(name: "store-load", unit: "row", warmUp: 10, operations: 50) { StoreLoadPath() },
      PathEntry(name: "store-read", unit: "row", warmUp: 500, operations: 4000) { StoreReadPath() },
      PathEntry(name: "store-scan", unit: "row", warmUp: 10, operations: 500) { StoreScanPath() },
      PathEntry(name: "peer-encode", unit: "message", warmUp: 50, operations: 2000) { EncodePath() },
      PathEntry(name: "peer-decode", unit: "message", warmUp: 50, operations: 2000) { DecodePath() },
      PathEntry(name: "sql-point", unit: "statement", warmUp: 50, operations: 200, fixture: .sql) {
        PreparedSQLPath("select owner, balance from accounts where id = $1", tag: "SELECT 1") { ["\(Accounts.id($0))"] }
      },
      PathEntry(name: "sql-index", unit: "statement", warmUp: 50, operations: 200, fixture: .sql) {
        PreparedSQLPath("select id, balance from accounts where owner = $1", tag: "SELECT 1") {
          ["owner \(Accounts.id($0))"]
        }
      },
      PathEntry(name: "sql-range", unit: "statement", warmUp: 5, operations: 20, fixture: .sql) {
        PreparedSQLPath("select owner from accounts where id between $1 and $1 + 99 order by owner", tag: "SELECT 100")
        {
          ["\(Accounts.id($0) % (Accounts.count - 99))"]
        }
      },
      PathEntry(name: "sql-insert", unit: "statement", warmUp: 20, operations: 100, fixture: .sql) {
        PreparedSQLPath("insert into accounts values ($1, 1, $2, 0)", tag: "INSERT 0 1") {
          ["\(Accounts.count + $0)", "owner \(Accounts.count + $0)"]
        }
      },
      PathEntry(name: "sql-serial", unit: "statement", warmUp: 50, operations: 100, fixture: .sql) {
        PreparedSQLPath("insert into payments (account, amount) values ($1, 5)", tag: "INSERT 0 1") {
          ["\(Accounts.id($0))"]
        }
      },
      PathEntry(name: "sql-update", unit: "transaction", warmUp: 20, operations: 100, fixture: .sql) {
        PreparedSQLPath([.begin, .updateAccount, .commit])
      },
      PathEntry(name: "sql-tpcb", unit: "transaction", warmUp: 20, operations: 50, fixture: .sql) {
        PreparedSQLPath(MeasuredStatement.tpcb)
      },
      PathEntry(name: "sql-unprepared", unit: "statement", warmUp: 50, operations: 200, fixture: .sql) {
        UnpreparedSQLPath()
      },
      PathEntry(name: "sql-row-get", unit: "request", warmUp: 50, operations: 200, fixture: .sql) {
        SQLRowPath { .get(Items.path($0), columns: nil) }
      },
      PathEntry(name: "sql-row-put", unit: "request", warmUp: 20, operations: 100, fixture: .sql) {
        SQLRowPath { .put(Items.path($0), body: Items.body($0), .none) }
      },
      PathEntry(name: "sql-aggregate", unit: "row", warmUp: 3, operations: 10, fixture: .sql) {
        PreparedSQLPath(
          "select branch, count(*), sum(balance) from accounts where balance >= 0 group by branch",
          tag: "SELECT \(Accounts.branches)", units: Accounts.count)
      },
      PathEntry(name: "sql-join", unit: "row", warmUp: 3, operations: 10, fixture: .sql) {
        PreparedSQLPath(
          "select b.name, max(upper(a.owner)), sum(a.balance + b.id) from accounts a join branches b on b.id = a.branch "
            + "group by b.name order by b.name", tag: "SELECT \(Accounts.branches)", units: Accounts.count)
      },
      PathEntry(name: "sql-sort", unit: "row", warmUp: 3, operations: 10, fixture: .sql) {
        PreparedSQLPath(
          "select id from accounts order by owner desc offset \(Accounts.count - 1)", tag: "SELECT 1",
          units: Accounts.count)
      },
      PathEntry(name: "sql-copy", unit: "row", warmUp: 2, operations: 4, fixture: .sql) { CopyPath() },
    ] + FormatPath.entries
  }
}

/// Runs an operation that must not fail. A failure ends the program with `what` and the error.
func mustSucceed<T, Failure: Error>(_ what: String, _ body: () throws(Failure) -> T) -> T {
  do throws(Failure) { return try body() } catch { fatalError("\(what): \(error)") }
}

/// Ends the program with a message unless `condition` holds. `precondition` would drop the message in release builds.
func expect(_ condition: Bool, _ words: @autoclosure () -> String) {
  if !condition { fatalError(words()) }
}
