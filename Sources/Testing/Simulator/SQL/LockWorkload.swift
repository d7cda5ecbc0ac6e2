import FSAPI
import FSNode
import FSPrimitives
import FSSQLTypes
import FSSchema
import FSTables

/// Updates a row through SQL while the row API writes it without a lock.
///
/// A commit checks the versions of its rows, so a lock that is granted too early loses no update. It shows as a serialization
/// failure instead, which read committed never has while one leader holds the lock.
final class LockWorkload {
  private unowned let clients: SQLClients
  private var isCreated = false

  static let table = "locked"

  init(_ clients: SQLClients) { self.clients = clients }

  func act(_ connection: SQLConnection) throws(SQLError) {
    guard isCreated else { return create() }
    // A lock is granted directly only if it is free, so busy clients need several rows.
    let key = Int64(clients.random.below(clients.focus == .locks ? 3 : 1))
    if clients.random.chance(1, outOf: 2) {
      let put = ClientOperation.put(
        RowPath(table: Self.table, key: Array("\(key)".utf8)), body: Array("{}".utf8), .none)
      clients.call(put, at: connection.machine.index) { _ in }
      connection.sleep(.microseconds(clients.random.below(2_000)))
    }
    let before = leadership(of: key, at: connection)
    do throws(SQLError) {
      // The query stores the write as an intent if the buffer is small. The intent then replaces the lock.
      try connection.query(
        "begin; update \(Self.table) set v = 1 where k = \(key); select v from \(Self.table) where k = \(key)")
      connection.sleep(.milliseconds(clients.random.below(clients.random.chance(1, outOf: 4) ? 200 : 20)))
      try connection.query("commit")
    } catch {
      if let detail = error.detail, detail.hasPrefix("The transaction depends on"), before != nil,
        before == leadership(of: key, at: connection)
      {
        clients.world.fail("a locked row does not change", detail)
      }
      throw error
    }
  }

  private func leadership(of key: Int64, at connection: SQLConnection) -> Leadership? {
    guard let table = connection.machine.node?.table(named: Self.table) else { return nil }
    return Leadership(of: StateKey.rowPrefix(table.id) + table.key([.int64(key)]), at: connection, in: clients.world)
  }

  private func create() {
    let columns = #"[{"name":"k","type":"int64"},{"name":"v","type":"int64","nullable":true}]"#
    let json = #"{"name":"\#(Self.table)","columns":\#(columns),"primary_key":["k"]}"#
    clients.call(.createTable(body: Array(json.utf8)), at: clients.anyNode()) { [weak self] reply in
      if let reply, reply.problem?.code ?? .tableExists == .tableExists { self?.isCreated = true }
    }
  }
}
