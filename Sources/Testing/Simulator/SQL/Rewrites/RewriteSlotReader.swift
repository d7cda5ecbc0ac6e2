import FSPrimitives
import FSSQLTypes

/// Reads the changes of `RewriteWorkload` through a replication slot.
///
/// - Each change has the OID of a published table, and never that of a partition.
/// - Each transaction has one receipt, and creates and removes the same versions as that of the client. So no copy is sent.
/// - Each acknowledged transaction is sent, and always with the same LSN.
final class RewriteSlotReader {
  private typealias Version = RewriteModel.Version

  private unowned let clients: SQLClients
  private let model: RewriteModel
  private var isBusy = false
  private var isFinished = false
  /// The first receipt that the slot must have. Nil until the slot is known to exist.
  private var firstReceipt: Int?
  /// The published tables by OID, and the end LSN of each receipt that was sent. Never iterated.
  private var tables: [UInt64: String] = [:]
  private var lsns: [Int: UInt64] = [:]

  private static let slot = "warehouse"
  private static let drop =
    "select pg_drop_replication_slot(slot_name) from pg_replication_slots where slot_name = '\(slot)'"

  init(_ clients: SQLClients, model: RewriteModel) {
    self.clients = clients
    self.model = model
  }

  private func fail(_ rule: String, _ detail: String) { clients.world.fail(rule, "at \(clients.world.now): \(detail)") }

  /// Checks and confirms all changes, or creates the slot. Does nothing while another session uses it.
  func read(_ connection: SQLConnection) throws(SQLError) {
    guard !isBusy, !isFinished else { return }
    isBusy = true
    defer { isBusy = false }
    try tolerating { () throws(SQLError) in
      if let firstReceipt { try consume(from: firstReceipt, connection) } else { try create(connection) }
    }
  }

  /// Reads the last changes, and drops the slot.
  func finish(_ connection: SQLConnection) throws(SQLError) {
    while !isFinished {
      try tolerating { () throws(SQLError) in
        if let firstReceipt { try consume(from: firstReceipt, connection) }
        firstReceipt = nil
        try connection.query(Self.drop)
        isFinished = true
      }
      connection.sleep(.milliseconds(200))
    }
  }

  /// A failed node keeps its lock until its lease expires, and some runs retain only few changes.
  private func tolerating(_ body: () throws(SQLError) -> Void) throws(SQLError) {
    do { try body() } catch {
      switch error.state {
      case .objectInUse, .duplicateObject: break
      case .objectNotInPrerequisiteState, .undefinedObject: firstReceipt = nil
      default: throw error
      }
    }
  }

  private func create(_ connection: SQLConnection) throws(SQLError) {
    for table in RewriteStatements.tables + [RewriteStatements.receipts] {
      tables[UInt64(try connection.number("select '\(table)'::regclass::oid::integer"))] = table
    }
    try connection.query(Self.drop)
    try connection.query("select from pg_create_logical_replication_slot('\(Self.slot)', 'pgoutput')")
    firstReceipt = model.writes.count
  }

  private func consume(from firstReceipt: Int, _ connection: SQLConnection) throws(SQLError) {
    let required = model.acknowledged.filter { $0 >= firstReceipt }
    let rows = try connection.query(
      """
      select lsn - '0/0', encode(data, 'hex') from pg_logical_slot_peek_binary_changes(
        '\(Self.slot)', null, 0, 'proto_version', '1', 'publication_names', '\(RewriteStatements.publication)')
      """)
    let messages = rows.compactMap { SlotChecker.Message(lsn: $0[0], hex: $0[1]) }
    var changes: [SlotChecker.Message] = []
    for message in messages {
      switch message.kind {
      case "B": changes = []
      case "C": if !changes.isEmpty { check(changes, endingAt: message.lsn) }
      case "I", "U", "D": changes.append(message)
      default: fail("a slot sends nothing of a rewrite", "it has a message of kind \(message.kind) at \(message.lsn)")
      }
    }
    let missing = required.filter { lsns[$0] == nil }
    if !missing.isEmpty { fail("a slot has every transaction", "it lacks the receipts \(missing)") }
    guard let end = messages.last?.lsn else { return }
    try connection.query(
      "select pg_replication_slot_advance('\(Self.slot)', '\(LogSequenceNumber(position: end).text)')")
  }

  private func check(_ changes: [SlotChecker.Message], endingAt lsn: UInt64) {
    var receipts: [Int] = []
    var created: [Version] = []
    var removed: [Version] = []
    for change in changes {
      let oid = change.number(at: 1, size: 4)
      let tuples = change.tuples
      guard let table = tables[oid] else {
        return fail("a slot sends a table under its own name", "\(change.kind) \(tuples) at \(lsn) has the OID \(oid)")
      }
      if table == RewriteStatements.receipts {
        receipts.append(tuples[0][0])
        continue
      }
      let versions = tuples.map { Version(table: table, origin: $0[0], writer: $0[1]) }
      if change.kind != "I" { removed.append(versions[0]) }
      if change.kind != "D" { created.append(versions[versions.count - 1]) }
    }
    let sent = "the transaction at \(lsn) removes \(removed) and creates \(created)"
    guard receipts.count == 1, let receipt = receipts.first else {
      return fail("a slot sends nothing of a rewrite", "\(sent), with the receipts \(receipts)")
    }
    let known = lsns.updateValue(lsn, forKey: receipt) ?? lsn
    if known != lsn { fail("a consumer gets a transaction once", "receipt \(receipt) is at \(known) and \(lsn)") }
    let write = model.writes[receipt]
    let written: [Version] = write.created.map { $0.version }
    // A slot may omit a version that its own transaction has removed.
    guard Self.counts(of: created + write.removed) == Self.counts(of: written + removed) else {
      return fail(
        "a slot sends each change once",
        "\(sent), but receipt \(receipt) removed \(write.removed) and created \(written): \(write.statements)")
    }
    clients.world.counters.count(.rewriteSlotChecked)
  }

  private static func counts(of versions: [Version]) -> [Version: Int] {
    Dictionary(versions.map { ($0, 1) }, uniquingKeysWith: +)
  }
}
