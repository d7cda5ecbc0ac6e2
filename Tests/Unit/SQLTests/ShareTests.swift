import FSSQLSession
import FSSQLTypes
import FSTables
import Foundation
import Testing

@testable import TestSQL

/// A session that only reserves memory.
private final class Holder {
  let account: MemoryAccount
  let memory: MemoryReservation
  private(set) var error: SQLError?

  init(_ pool: MemoryPool, _ role: String, in database: String = "filestore", processID: Int32 = 1) {
    account = MemoryAccount(pool)
    account.owner = { PoolOwner(role: role, database: database, processID: processID) }
    memory = MemoryReservation(account)
  }

  @discardableResult func take(_ bytes: Int = 256 << 10) -> Bool {
    do { try memory.add(bytes) } catch {
      self.error = SQLError(error)
      return false
    }
    return true
  }

  /// Takes all that it can get, and returns what it then holds, in MiB.
  @discardableResult func fill() -> Int {
    while take() {}
    return memory.bytes >> 20
  }
}

@Suite struct MemoryShareTests {
  /// A MiB is one percent.
  private let pool = StatementBudget(bytes: 100 << 20, superuserBytes: 4 << 20).memory

  @Test(arguments: [("filestore", 13), ("other", 17)])
  func oneRoleGetsMostAndLeavesAPartToTheNext(database: String, percent: Int) {
    let greedy = Holder(pool, "greedy")
    let next = Holder(pool, "next", in: database)
    withExtendedLifetime(greedy) {
      #expect(greedy.fill() == 78)
      #expect(next.fill() == percent)
    }
    #expect(greedy.error?.state == .outOfMemory)
    #expect(greedy.error?.message == #"out of memory: role "greedy" would exceed its share of the memory for SQL"#)
    #expect(greedy.error?.exceedsWholeBudget == true && next.error?.exceedsWholeBudget == false)
  }

  @Test func moreSessionsAndDatabasesGiveARoleLittleMore() {
    let sessions = (1...50).map { Holder(pool, "greedy", in: "d\($0)", processID: Int32($0)) }
    withExtendedLifetime(sessions) {
      for session in sessions { session.fill() }
      #expect(pool.reservedBytes >> 20 == 82)
      #expect(Holder(pool, "next", in: "d1").fill() >= 9)
    }
  }

  @Test func manyRolesInOneDatabaseLeaveAPartToAnother() {
    let sessions = (1...20).map { Holder(pool, "r\($0)") }
    withExtendedLifetime(sessions) {
      for session in sessions { session.fill() }
      #expect(sessions.last?.error?.message.contains(#"database "filestore" would exceed"#) == true)
      #expect(Holder(pool, "next", in: "other").fill() >= 4)
    }
  }

  @Test func rolesThatKeepCompetingConverge() {
    let first = Holder(pool, "first")
    let second = Holder(pool, "second")
    first.fill()
    for _ in 0..<200 {
      // Each role ends some statements, and starts as many as it can.
      for holder in [first, second] { holder.memory.shrink(to: holder.memory.bytes / 10 * 9) }
      while [first.take(), second.take()].contains(true) {}
    }
    #expect((41...44).contains(first.memory.bytes >> 20) && (41...44).contains(second.memory.bytes >> 20))
  }

  @Test func aSuperuserWithManySessionsGetsOnlyTheReserveBeyondItsShare() {
    let sessions = (1...100).map { Holder(pool, "admin", processID: Int32($0)) }
    withExtendedLifetime(sessions) {
      for session in sessions {
        session.account.isSuperuser = { true }
        session.fill()
      }
      #expect(pool.reservedBytes >> 20 == 82)
      #expect(Holder(pool, "next").fill() == 13)
      for session in sessions { session.memory.releaseAll() }
      #expect(pool.reservedBytes == 0)
    }
  }

  @Test func shortStatementsAtTheBoundaryOfAChunkLeaveThePoolAlone() {
    let holder = Holder(pool, "ann")
    holder.take((256 << 10) - 100)
    #expect(pool.reservedBytes == 0)
    for _ in 0..<3 {
      holder.take(4_096)
      holder.memory.shrink(to: holder.memory.bytes - 4_096)
      #expect(pool.reservedBytes == 256 << 10)
    }
    holder.memory.releaseAll()
    #expect(pool.reservedBytes == 0)
  }

  @Test func whatASessionKeepsMovesToItsNextOwner() {
    let holder = Holder(pool, "ann")
    holder.take(10 << 20)
    holder.account.owner = { PoolOwner(role: "bob", database: "filestore", processID: 0) }
    holder.take(1 << 20)
    #expect(pool.largestHolder?.role == "bob" && pool.largestHolder?.usage.role == 11 << 20)
    holder.memory.releaseAll()
    #expect(pool.largestHolder == nil)
  }

  @Test func aRejectedRoleIsReportedWhileItHoldsHalfOfItsShare() {
    let sessions = [Holder(pool, "ann", processID: 1), Holder(pool, "ann", processID: 2)]
    withExtendedLifetime(sessions) {
      sessions[0].take(5 << 20)
      sessions[1].take(45 << 20)
      #expect(pool.largestHolder?.isNearShare == false)
      #expect(!sessions[1].take(45 << 20))
      #expect(pool.largestHolder?.isNearShare == true)
      #expect(pool.largestHolder?.sessions.map { $0.owner.processID } == [2, 1])
      sessions[1].memory.releaseAll()
      #expect(pool.largestHolder?.isNearShare == false)
    }
  }

  @Test func aRoleNearItsShareIsReportedBeforeALargerOne() {
    let sessions = [Holder(pool, "large", in: "other"), Holder(pool, "first"), Holder(pool, "second")]
    withExtendedLifetime(sessions) {
      sessions[0].take(30 << 20)
      sessions[1].take(25 << 20)
      sessions[2].take(24 << 20)
      #expect(!sessions[2].take(20 << 20))
      #expect(pool.largestHolder?.role == "second")
    }
  }

  @Test func temporaryFilesLeaveAPartOfASmallDisk() throws {
    let claim = PoolClaim(on: pool, for: PoolOwner(role: "ann", database: "filestore", processID: 1))
    let space = TemporaryFileSpace(descriptor: -1, claim: claim)
    defer { space.free() }
    try space.grow(by: 8 << 20)
    try space.checkShareOfDisk(freeBytes: 3 << 20)
    #expect(throws: SQLError.self) { try space.checkShareOfDisk(freeBytes: 2 << 20) }
  }

  @Test func threadsThatCompeteStayWithinTheLimit() async {
    let pool = pool
    let peak = await withTaskGroup(of: Int.self) { group in
      for number in 0..<8 {
        group.addTask {
          var peak = 0
          for _ in 0..<200 {
            let holder = Holder(pool, "r\(number)", in: "d\(number % 4)")
            while holder.take(1 << 20) { peak = max(peak, pool.reservedBytes) }
          }
          return peak
        }
      }
      return await group.reduce(0) { max($0, $1) }
    }
    #expect((70 << 20...100 << 20).contains(peak))
    #expect(pool.reservedBytes == 0 && pool.largestHolder == nil)
  }

  /// The two other roles leave less than `work_mem`, and less than an eighth of the pool.
  @Test func aSortWithASmallShareSpills() {
    let node = MemoryNode(memoryBytes: 128 << 20, spillDirectory: FileManager.default.temporaryDirectory.path)
    let others = [Holder(node.engine.memory, "first"), Holder(node.engine.memory, "second")]
    withExtendedLifetime(others) {
      for other in others { other.fill() }
      #expect(node.run(sort(rows: 100_000)) == ["100000"])
    }
  }
}

private func sort(rows: Int) -> String {
  "select count(t) from (select lpad((-g)::text, 40) t from generate_series(1, \(rows)) g order by 1 offset 0) s"
}

@Suite struct TenantLimitTests {
  private let node = MemoryNode(spillDirectory: FileManager.default.temporaryDirectory.path)

  @Test func temporaryFilesAreLimitedWhileTheyExist() {
    let small = sort(rows: 5_000)
    let results = node.run([
      "set work_mem = '64kB'; set temp_file_limit = '600kB'; set enable_result_cache = off", sort(rows: 30_000), small,
      small, small, small, "set temp_file_limit = 0", small,
    ])
    #expect(
      results.dropFirst().joined().elementsEqual(["ERROR 53400", "5000", "5000", "5000", "5000", "SET", "ERROR 53400"]),
      "\(results)")
    #expect(node.engine.reservedBytes == 0)
  }

  @Test func temporaryTablesDoNotCount() {
    let results = node.run([
      "set work_mem = '64kB'; set temp_file_limit = 0; create temporary table t (k int primary key, v text)",
      "alter table t alter v set storage plain",
      "do $$ begin for k in 1..600 loop insert into t values (k, lpad('', 5000)); end loop; end $$",
    ])
    #expect(results.last == ["DO"])
  }

  /// Each case runs with a timeout of 10 s, and ends with the given response.
  @Test(arguments: [
    (["select pg_sleep(11)"], "ERROR 25P04"),
    (["select pg_sleep(6)", "select pg_sleep(6)"], "1"),
    (["begin", "select pg_sleep(6)", "select pg_sleep(6)"], "ERROR 25P04"),
    (["select pg_sleep(6); select pg_sleep(6)"], "ERROR 25P04"),
    (["begin", "select pg_sleep(6)", "commit and chain", "select pg_sleep(6)"], "1"),
    (["begin", "set transaction_timeout = '1h'", "select pg_sleep(11)"], "ERROR 25P04"),
    (["begin", "set local transaction_timeout = 0", "select pg_sleep(11)"], "1"),
    (["begin", "set local transaction_timeout = 0", "commit", "select pg_sleep(11)"], "ERROR 25P04"),
    (["reset all", "begin", "select pg_sleep(11)", "set transaction_timeout = '2s'", "select pg_sleep(1)"], "1"),
    (["reset all", "begin", "set transaction_timeout = '2s'", "select pg_sleep(3)"], "ERROR 25P04"),
    (["reset all", "begin", "set transaction_timeout = '2s'", "rollback", "select pg_sleep(3)"], "1"),
    (["set statement_timeout = '5s'", "select pg_sleep(11)"], "1"),
    (["set statement_timeout = '10s'", "select pg_sleep(11)"], "ERROR 25P04"),
    (["do $$ begin perform pg_sleep(6); commit; perform pg_sleep(6); end $$"], "1"),
    (
      ["do $$ begin perform pg_sleep(11); exception when others or transaction_timeout then null; end $$"],
      "ERROR 25P04"
    ),
  ])
  func aLongTransactionEndsItsSession(statements: [String], last: String) {
    #expect(node.run(["set transaction_timeout = '10s'"] + statements + ["select 1"]).last == [last])
  }

  @Test func aTransactionThatTimesOutIsRolledBack() {
    node.run("create table t (k int primary key); alter database filestore set transaction_timeout = '1s'")
    #expect(node.run(["begin", "insert into t values (1)", "select pg_sleep(2)", "commit"]).last == ["ERROR 25P04"])
    #expect(node.run("select count(*) from t") == ["0"])
    #expect(
      node.run("select setting, unit, source from pg_settings where name = 'transaction_timeout'") == [
        "1000|ms|database"
      ])
  }
}
