import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

/// One version of the format of `wal2json`. It gets only the events that the options select.
protocol Wal2JSONFormat {
  typealias Emit = OutputPlugin.Emit

  func begin(_ emit: Emit) throws
  /// `old` is nil for an insertion, and `new` for a deletion.
  func change(of table: Wal2JSONTable, from old: [Datum]?, to new: [Datum]?, at lsn: LogSequenceNumber, _ emit: Emit)
    throws
  func truncate(_ table: Wal2JSONTable, at lsn: LogSequenceNumber, _ emit: Emit) throws
  func message(_ message: DecodedMessage, _ emit: Emit) throws
  func commit(_ emit: Emit) throws
}

/// The output formats of the plugin `wal2json` 2.5, in UTF-8. This class selects the events, and a `Wal2JSONFormat` prints them.
final class Wal2JSON: OutputPlugin {
  private let options: Wal2JSONOptions
  private let statement: StatementContext
  private let notices: Notices
  private let tables: PrintedTables<Wal2JSONTable>
  private let format: any Wal2JSONFormat

  /// Throws the errors of `Wal2JSONOptions`.
  init(options list: SlotCommands.PluginOptions, _ context: PluginContext) throws {
    options = try Wal2JSONOptions(list)
    statement = context.statement
    notices = context.notices
    tables = PrintedTables(context)
    switch options.version {
    case .documentPerTransaction: format = Wal2JSONVersion1(options, tables, context.statement.memory)
    case .documentPerChange: format = Wal2JSONVersion2(options: options, tables: tables)
    }
  }

  func encode(_ event: DecodedEvent, emit: Emit) throws {
    switch event {
    case .begin(let transaction):
      tables.begin(transaction)
      try transaction.checkRestoredTables { try printed($0) != nil }
      try format.begin(emit)
    case .catalog(let catalog): tables.use(catalog)
    case .change(let change): if !change.isSuperseded { try encode(change, emit) }
    case .truncate(let truncated, let lsn):
      for truncation in truncated where truncation.isVisible && options.actions.contains(.truncate) {
        if let table = try printed(truncation.table) { try format.truncate(table, at: lsn, emit) }
      }
    case .message(let message): if options.includes(messagePrefix: message.prefix) { try encode(message, emit) }
    case .commit: try format.commit(emit)
    }
  }

  private func encode(_ change: DecodedChange, _ emit: Emit) throws {
    let action: Wal2JSONOptions.Action = change.kind == .insert ? .insert : change.kind == .update ? .update : .delete
    guard options.actions.contains(action), let table = try printed(change.table) else { return }
    guard action == .insert || table.hasIdentity else {
      return notices.add(
        "skipping a change of table \"\(table.descriptor.name)\", which has no replica identity", .warning,
        severity: .warning)
    }
    let rows = try change.rows()
    try format.change(of: table, from: rows.old, to: rows.new, at: change.lsn, emit)
  }

  /// Throws 54000 or 53200 before it builds a text that is too large. An escape can have six bytes.
  private func encode(_ message: DecodedMessage, _ emit: Emit) throws {
    let bytes = JSONFragment.byteCount(ofString: message.prefix.utf8) + JSONFragment.byteCount(ofString: message.text)
    do {
      guard bytes <= SQLLimits.messageBytesMax else {
        throw SQLError(
          .programLimitExceeded, "a logical message is larger than \(SQLLimits.messageBytesMax) bytes in JSON")
      }
      // The escaped content, and the object around it.
      let memory = try MemoryReservation(statement.memory, bytes: 2 * bytes)
      defer { memory.releaseAll() }
      try format.message(message, emit)
    } catch var error as SQLError where error.state == .programLimitExceeded || error.state == .outOfMemory {
      error.hint = error.hint ?? "Skip the message with the option filter-msg-prefixes, or use pgoutput."
      throw error
    }
  }

  private func printed(_ changed: TableDescriptor) throws -> Wal2JSONTable? {
    try tables.printed(changed) { table, names in
      guard options.includes(schema: names.schemaName(of: table), table: table.name) else { return nil }
      return try Wal2JSONTable(table, options, names, statement)
    }
  }
}

extension DecodedMessage {
  /// The content up to its first NUL.
  fileprivate var text: ArraySlice<UInt8> { content.prefix { $0 != 0 } }

  /// That text in quotes. It is valid JSON only if the text is valid UTF-8.
  var jsonContent: JSONFragment { JSONFragment(jsonString: text) }
}
