import FSSQLTypes

/// A command of the replication protocol (PostgreSQL's manual, section 55.4). SHOW is left to SQL.
enum ReplicationCommand {
  typealias Option = (name: String, value: String?)

  /// What happens to the snapshot at a new slot's consistent point.
  enum SnapshotUse: String { case export, use, nothing }

  case identifySystem
  case createSlot(String, plugin: String, isTemporary: Bool, SnapshotUse)
  case dropSlot(String, waits: Bool)
  case start(slot: String, from: LogSequenceNumber, [Option])

  /// Returns nil if the text is SQL. Throws 42601, or 0A000 for physical replication.
  static func parse(_ text: [UInt8]) throws -> ReplicationCommand? {
    var parser = CommandParser(rest: text.prefix(CommandParser.bytesMax))
    guard let command = try parser.command() else { return nil }
    _ = parser.take(symbol: ";")
    guard parser.rest.allSatisfy({ $0.isSpace }), text.count <= CommandParser.bytesMax else { throw parser.syntaxError }
    return command
  }
}

private struct CommandParser {
  var rest: ArraySlice<UInt8>

  static let bytesMax = 64 << 10
  private static let physical = SQLError.unsupported("physical replication", hint: "Use a logical slot.")

  var syntaxError: SQLError {
    SQLError(.syntaxError, "syntax error in a replication command at or near \"\(String(utf8: rest.prefix(30)))\"")
  }

  mutating func command() throws -> ReplicationCommand? {
    switch word() {
    case "identify_system": return .identifySystem
    case "create_replication_slot":
      let slot = try name()
      let isTemporary = take(keyword: "temporary")
      guard take(keyword: "logical") else { throw take(keyword: "physical") ? Self.physical : syntaxError }
      return try .createSlot(slot, plugin: name(), isTemporary: isTemporary, snapshotUse())
    case "drop_replication_slot": return .dropSlot(try name(), waits: take(keyword: "wait"))
    case "start_replication":
      guard take(keyword: "slot"), case let slot = try name(), take(keyword: "logical") else { throw Self.physical }
      guard let position = try? LogSequenceNumber(text: Array(word().utf8)) else { throw syntaxError }
      return .start(slot: slot, from: position, try options())
    case "base_backup", "read_replication_slot", "timeline_history": throw Self.physical
    default: return nil
    }
  }

  /// Reads the options of a new slot, in parentheses or as the keywords of older clients.
  private mutating func snapshotUse() throws -> ReplicationCommand.SnapshotUse {
    var list = try options()
    let keywords: [String: String] = [
      "export_snapshot": "export", "noexport_snapshot": "nothing", "use_snapshot": "use",
    ]
    while case let keyword = word(), !keyword.isEmpty {
      list.append((keywords[keyword] == nil ? keyword : "snapshot", keywords[keyword]))
    }
    var use: ReplicationCommand.SnapshotUse?
    for (name, value) in list {
      switch name {
      case "snapshot" where use == nil:
        use = ReplicationCommand.SnapshotUse(rawValue: value ?? "")
        guard use != nil else { throw SQLError.invalidParameter("SNAPSHOT must be 'export', 'use' or 'nothing'") }
      case "two_phase":
        guard TextFormat.boolean(value ?? "on") == false else {
          throw SQLError.unsupported("a slot for prepared transactions")
        }
      default: throw SQLError(.syntaxError, "unrecognized or redundant option \"\(name)\"")
      }
    }
    return use ?? .export
  }

  private mutating func options() throws -> [ReplicationCommand.Option] {
    guard take(symbol: "(") else { return [] }
    var list: [ReplicationCommand.Option] = []
    repeat {
      let key = try name()
      let value: String? = try quoted(by: "'") ?? optionalName()
      list.append((key, value))
    } while take(symbol: ",")
    guard take(symbol: ")") else { throw syntaxError }
    return list
  }

  // MARK: - Tokens

  mutating func take(symbol: Unicode.Scalar) -> Bool {
    rest = rest.drop { $0.isSpace }
    guard rest.first == UInt8(ascii: symbol) else { return false }
    rest.removeFirst()
    return true
  }

  private mutating func take(keyword: String) -> Bool {
    var next = self
    guard next.word() == keyword else { return false }
    self = next
    return true
  }

  /// Reads a keyword, a name without quotes or an LSN, in lower case. The result is empty if none follows.
  private mutating func word() -> String {
    rest = rest.drop { $0.isSpace }
    let found = rest.prefix { (byte: UInt8) in byte.isLetter || byte.isDigit || "_$/".utf8.contains(byte) }
    rest.removeFirst(found.count)
    return String(utf8: found).asciiLowercased
  }

  private mutating func optionalName() throws -> String? {
    let text = try quoted(by: "\"") ?? word()
    return text.isEmpty ? nil : text.truncated(toBytes: 63)
  }

  private mutating func name() throws -> String {
    guard let name = try optionalName() else { throw syntaxError }
    return name
  }

  /// A doubled quote stands for itself.
  private mutating func quoted(by quote: Unicode.Scalar) throws -> String? {
    guard take(symbol: quote) else { return nil }
    var text: [UInt8] = []
    while let byte = rest.popFirst() {
      if byte == UInt8(ascii: quote) {
        guard rest.first == byte else { return String(utf8: try text.validatedText()) }
        rest.removeFirst()
      }
      text.append(byte)
    }
    throw syntaxError
  }
}
