import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes
import FSTables

/// Notifies the client of the rows that its statement makes due, and has the job wait before it deletes them (Docs/Decisions/0318).
///
/// For an announcement, the table and its partitions must be locked exclusively, and have their expiry indexes.
struct ExpiryAnnouncer {
  private struct DueRows {
    var count = 0
    /// False if there may be more.
    var isExact = true

    func text(for table: TableDescriptor) -> String {
      let place = "due for expiry in table \"\(table.name)\""
      guard count > 0 else { return "no rows are \(place)" + (isExact ? "" : " as of the transaction's snapshot") }
      return (isExact ? "" : "at least ") + (count == 1 ? "1 row is \(place)" : "\(count) rows are \(place)")
    }
  }

  private let editor: SchemaEditor
  private var catalog: StoredCatalog { editor.names.catalog.stored }

  /// Writers wait while the rows are counted, so the count ends here.
  private static let countMax = 1_000_000

  init(_ editor: SchemaEditor) { self.editor = editor.locking(.exclusive) }

  /// Call it after the expiry of a table has been turned on, changed or resumed.
  func announceChange(of oid: OID) throws {
    try editor.refresh()
    guard let table = catalog.table(oid) else { return }
    if let paused = catalog.tablePausingExpiry(of: table) {
      return editor.notices.add("the expiry of rows in table \"\(paused.name)\" is paused")
    }
    guard hasRules(table) else { return }
    try announce(dueRows(in: table), in: table)
  }

  /// Call it after a table has been attached or detached, or its expiry column has got new values. It has no effect unless rows may be due.
  ///
  /// The exchange of an online rewrite reads no rows and has no client. It always gets the wait, of which its plan has warned.
  func announceIfDue(in oid: OID) throws {
    guard let changed = catalog.table(oid), hasRules(changed) else { return }
    guard !editor.isOnlineRewrite else { return try record(waitOfExchange(in: changed), in: changed) }
    try editor.refresh()
    guard let table = catalog.table(oid), case let due = try dueRows(in: table), due.count > 0 || !due.isExact else {
      return
    }
    try announce(due, in: table)
  }

  /// Returns the warning for the plan of an online rewrite that converts an expiry column of a table or of its partitions. Returns nil
  /// while the table's expiry is paused.
  func warningOfExchange(in table: TableDescriptor) throws -> String? {
    guard hasRules(table) else { return nil }
    let start = startOfDeletion(in: table, after: "the exchange", waiting: try waitOfExchange(in: table))
    return "The conversion can make rows due for expiry in table \"\(table.name)\"; \(start)."
  }

  /// A partitioned table may have a rule but no partition yet, and the reverse.
  private func hasRules(_ table: TableDescriptor) -> Bool {
    guard !catalog.tablesWithExpiry.isEmpty else { return false }
    return ([table] + catalog.leaves(of: table)).contains { !catalog.expiryRules(of: $0).isEmpty }
  }

  private func announce(_ due: DueRows, in table: TableDescriptor) throws {
    var message = due.text(for: table)
    var wait: ExpiryWait?
    if due.count > 0 || !due.isExact {
      wait = try newWait()
      message += "; " + startOfDeletion(in: table, after: "the commit", waiting: wait)
    }
    editor.notices.add(message)
    try record(wait, in: table)
  }

  /// Returns nil if the session has turned the wait off, or before cluster version 4.
  private func newWait() throws -> ExpiryWait? {
    let milliseconds = editor.session.settings.current.expiryDelayMilliseconds
    guard milliseconds > 0, try editor.node.isFinalized(at: .fourth) else { return nil }
    return ExpiryWait(announcedAt: editor.node.bestKnownTime, milliseconds: milliseconds)
  }

  /// Unlike a statement, an exchange shortens no wait, because that may have been announced after the job's plan.
  private func waitOfExchange(in table: TableDescriptor) throws -> ExpiryWait? {
    let stored = catalog
    let time = editor.node.bestKnownTime
    var waits: [ExpiryWait] = stored.leaves(of: table).compactMap { stored.expiryWait(of: $0) }
    waits.removeAll { !$0.isRecent(at: time) }
    if let wait = try newWait() { waits.append(wait) }
    return ExpiryWait.covering(waits)
  }

  private func startOfDeletion(in table: TableDescriptor, after event: String, waiting wait: ExpiryWait?) -> String {
    guard let milliseconds = wait?.milliseconds else { return "deletion begins at \(event)" }
    let name = editor.qualifiedName(.table(table))
    let quoted = [name.schema, name.name].compactMap { $0 }.map(Quoting.identifier).joined(separator: ".")
    let delay = milliseconds.isMultiple(of: 1_000) ? "\(milliseconds / 1_000) s" : "\(milliseconds) ms"
    let pause = "ALTER TABLE \(quoted) SET (\(ExpiryOptions.pauseParameter) = true)"
    return "deletion begins \(delay) after \(event), unless you run \(pause)"
  }

  private func record(_ wait: ExpiryWait?, in table: TableDescriptor) throws {
    guard wait != table.expiryOptions.wait else { return }
    try editor.updateTable(table.oid) { $0.expiryOptions.wait = wait }
  }

  /// It reads only the entries of those rows. The count decides no deletion, so it does not need the cluster's time.
  private func dueRows(in table: TableDescriptor) throws -> DueRows {
    let time = editor.node.bestKnownTime
    // Above read committed, the snapshot is older than the lock.
    var due = DueRows(isExact: editor.transaction.storage.isolation == .readCommitted)
    for leaf in catalog.leaves(of: table) {
      var counts: [Int] = []
      for rule in catalog.expiryRules(of: leaf) {
        guard let index = leaf.expiryIndex(on: rule.column) else { continue }
        let entries = try editor.transaction.layout(of: leaf, index: index)
        let range = KeyRange(of: entries, through: rule.lastDueValue(at: time))
        counts.append(try countEntries(in: range, limit: Self.countMax - due.count))
      }
      // One row can be due by several columns.
      due.count += counts.max() ?? 0
      if counts.count(where: { $0 > 0 }) > 1 || due.count >= Self.countMax { due.isExact = false }
      if due.count >= Self.countMax { break }
    }
    return due
  }

  private func countEntries(in range: KeyRange, limit: Int) throws -> Int {
    var count = 0
    var rest: KeyRange? = range
    while let range = rest, count < limit {
      try editor.node.checkInterrupt()
      let pageRows = min(limit - count, SQLLimits.batchRowsMax)
      let page = try editor.transaction.storage.execute([.scan(range, limit: pageRows, .never)])[0].page
      count += page.rows.count
      rest = page.rest
    }
    return count
  }
}
