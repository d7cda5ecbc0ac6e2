import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLTypes

/// The output format of PostgreSQL's plugin `test_decoding`: a line of text for each event, in UTF-8.
///
///     BEGIN 731
///     table public.item: INSERT: id[integer]:1 name[text]:'bolt'
///     table public.item: UPDATE: old-key: id[integer]:1 new-tuple: id[integer]:2 name[text]:null
///     table public.item: DELETE: id[integer]:2
///     table public.item: TRUNCATE: (no-flags)
///     COMMIT 731
final class TestDecoding: OutputPlugin {
  private struct Table {
    let descriptor: TableDescriptor
    /// Qualified and quoted.
    let name: String
    /// For each column, the text before its value.
    let labels: [[UInt8]]
    /// The positions of the replica identity's columns.
    let key: [Int]
    let logsWholeRow: Bool
  }

  private let statement: StatementContext
  private let tables: PrintedTables<Table>
  private var includesXIDs = true
  private var includesTimestamp = false
  private var skipsEmptyTransactions = false
  private var hasSentBegin = false

  /// Throws 22023 or 0A000.
  init(options: SlotCommands.PluginOptions, _ context: PluginContext) throws {
    statement = context.statement
    tables = PrintedTables(context)
    for option in options.map({ PluginOption(name: $0.name, value: $0.value) }) {
      switch option.name {
      case "include-xids": includesXIDs = try option.isOn()
      case "include-timestamp": includesTimestamp = try option.isOn()
      case "skip-empty-xacts": skipsEmptyTransactions = try option.isOn()
      // It only permits sending a transaction before its commit.
      case "stream-changes": _ = try option.isOn()
      case "only-local": if try option.isOn() { throw option.needsOrigins }
      case "force-binary", "include-rewrites":
        if try option.isOn() { throw SQLError.unsupported("the option \"\(option.name)\"", hint: "Leave it out.") }
      default: throw option.unknown(to: .testDecoding)
      }
    }
  }

  func encode(_ event: DecodedEvent, emit: Emit) throws {
    switch event {
    case .begin(let transaction):
      tables.begin(transaction)
      try transaction.checkRestoredTables { try printed($0) != nil }
      hasSentBegin = false
      if !skipsEmptyTransactions { try sendBegin(emit) }
    case .catalog(let catalog): tables.use(catalog)
    case .change(let change):
      guard !change.isSuperseded, let table = try printed(change.table) else { return }
      try sendBegin(emit)
      try emit(change.lsn, line(for: change, of: table))
    case .truncate(let truncated, let lsn): try encode(truncationOf: truncated, at: lsn, emit)
    case .message(let message):
      // As in PostgreSQL 15, a message does not make its transaction count for `skip-empty-xacts`.
      let head =
        "message: transactional: \(message.isTransactional ? 1 : 0) prefix: \(message.prefix), "
        + "sz: \(message.content.count) content:"
      try emit(message.lsn, Array(head.utf8) + message.content)
    case .commit(let transaction):
      guard hasSentBegin else { return }
      let time = includesTimestamp ? " (at \(tables.commitTime))" : ""
      try emit(transaction.endLSN, Array("COMMIT\(xidSuffix)\(time)".utf8))
    }
  }

  private var xidSuffix: String { includesXIDs ? " \(tables.transaction.xid)" : "" }

  private func sendBegin(_ emit: Emit) throws {
    if !hasSentBegin { try emit(tables.transaction.beginLSN, Array("BEGIN\(xidSuffix)".utf8)) }
    hasSentBegin = true
  }

  private func printed(_ changed: TableDescriptor) throws -> Table? {
    try tables.printed(changed) { table, names in
      let identity = ReplicaIdentity(of: table)
      return Table(
        descriptor: table, name: Quoting.identifier(names.schemaName(of: table)) + "." + Quoting.identifier(table.name),
        labels: table.columns.map { Array(" \(Quoting.identifier($0.name))[\(names.plainName(of: $0.type))]:".utf8) },
        key: table.positions(among: identity.columns), logsWholeRow: identity.kind == .full)
    }
  }

  private func encode(truncationOf truncated: [DecodedTruncation], at lsn: LogSequenceNumber, _ emit: Emit) throws {
    var names: [String] = []
    var options: TruncateOptions = [.cascade, .restartIdentity]
    for truncation in truncated where truncation.isVisible {
      guard let table = try printed(truncation.table) else { continue }
      names.append(table.name)
      options.formIntersection(truncation.options)
    }
    guard !names.isEmpty else { return }
    var line = "table \(names.joined(separator: ", ")): TRUNCATE:"
    if options.contains(.restartIdentity) { line += " restart_seqs" }
    if options.contains(.cascade) { line += " cascade" }
    if options.isEmpty { line += " (no-flags)" }
    try sendBegin(emit)
    try emit(lsn, Array(line.utf8))
  }

  // MARK: - Rows

  /// An old row has only its replica identity, without nulls. An update has it only if that has changed, or is the whole row.
  private func line(for change: DecodedChange, of table: Table) throws -> [UInt8] {
    let (old, new) = try change.rows()
    var out = Array("table \(table.name): \(old == nil ? "INSERT" : new == nil ? "DELETE" : "UPDATE"):".utf8)
    if let old, let new, table.logsWholeRow || table.key.contains(where: { !new[$0].isIdentical(to: old[$0]) }) {
      out += " old-key:".utf8
      try append(old, at: table.key.filter { !old[$0].isNull }, of: table, to: &out)
      out += " new-tuple:".utf8
    } else if let old, new == nil {
      if table.key.isEmpty, !table.logsWholeRow { out += " (no-tuple-data)".utf8 }
      try append(old, at: table.key.filter { !old[$0].isNull }, of: table, to: &out)
    }
    if let new { try append(new, at: Array(new.indices), of: table, to: &out) }
    return out
  }

  private func append(_ row: [Datum], at positions: [Int], of table: Table, to out: inout [UInt8]) throws {
    for position in positions {
      let start = out.count
      out += table.labels[position]
      try append(row[position], as: table.descriptor.columns[position].type, to: &out)
      statement.charge(work: 4 + (out.count - start) / 4)
      guard out.count <= SQLLimits.messageBytesMax else { throw SQLError.messageTooLarge(for: table.descriptor) }
    }
  }

  private func append(_ value: Datum, as type: SQLType, to out: inout [UInt8]) throws {
    if value.isNull { return out += "null".utf8 }
    if type.printedType == .bool { return out += (value.isTrue ? "true" : "false").utf8 }
    if type.printedType.isPrintedAsNumber { return try TextFormat.append(value, as: type, to: &out, statement) }
    let quote = UInt8(ascii: "'")
    if type.printedType == .bit || type.printedType == .varbit { out.append(UInt8(ascii: "B")) }
    out.append(quote)
    for byte in try TextFormat.format(value, as: type, statement) {
      if byte == quote { out.append(quote) }
      out.append(byte)
    }
    out.append(quote)
  }
}
