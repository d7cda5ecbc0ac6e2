import FSSQLSession
import FSSQLTypes

/// The options that a consumer passes to `wal2json`.
struct Wal2JSONOptions {
  /// The raw values are the names of the options.
  enum Flag: String {
    case xids = "include-xids"
    case timestamp = "include-timestamp"
    case lsn = "include-lsn"
    case transaction = "include-transaction"
    case schemas = "include-schemas"
    case types = "include-types"
    case typeOIDs = "include-type-oids"
    case typeModifiers = "include-typmod"
    case baseTypes = "include-domain-data-type"
    case positions = "include-column-positions"
    case nullability = "include-not-null"
    case defaults = "include-default"
    case primaryKey = "include-pk"
    case quotedNumbers = "numeric-data-types-as-string"
    case prettyPrint = "pretty-print"
    case chunks = "write-in-chunks"
  }

  enum Action: String, CaseIterable { case insert, update, delete, truncate }

  enum Version: Int {
    case documentPerTransaction = 1
    case documentPerChange
  }

  /// `schema.table`, in which nil stands for an asterisk.
  private struct TablePattern {
    let schema: [UInt8]?
    let table: [UInt8]?

    func matches(_ schemaName: String, _ tableName: String) -> Bool {
      schema?.elementsEqual(schemaName.utf8) != false && table?.elementsEqual(tableName.utf8) != false
    }
  }

  private(set) var version = Version.documentPerTransaction
  /// Neither set is iterated.
  private(set) var actions = Set(Action.allCases)
  private var flags: Set<Flag> = [.transaction, .schemas, .types, .typeModifiers]
  private var excludedTables: [TablePattern] = []
  private var includedTables = [TablePattern(schema: nil, table: nil)]
  private var excludedPrefixes: [[UInt8]] = []
  private var includedPrefixes: [[UInt8]] = []

  /// Throws 22023, 42602 for a malformed list, or 0A000.
  init(_ options: SlotCommands.PluginOptions) throws {
    for option in options.map({ PluginOption(name: $0.name, value: $0.value) }) {
      if let flag = Flag(rawValue: option.name) {
        if try option.isOn() { flags.insert(flag) } else { flags.remove(flag) }
        continue
      }
      switch option.name {
      case "format-version":
        guard let number = Int(option.value ?? "1") else { throw option.invalid(expected: "a number") }
        guard let known = Version(rawValue: number) else {
          throw option.invalid(expected: "1 or 2", .featureNotSupported)
        }
        version = known
      case "actions" where option.value == nil: break
      case "actions":
        let names = try Self.items(of: option).map { Action(rawValue: String(utf8: $0)) }
        guard !names.contains(nil) else { throw option.invalid(expected: "insert, update, delete or truncate") }
        actions = Set(names.compactMap { $0 })
      case "filter-tables": excludedTables += try Self.patterns(of: option)
      case "add-tables": includedTables = try Self.patterns(of: option)
      case "filter-msg-prefixes": excludedPrefixes += try Self.items(of: option).map(Self.unescaped)
      case "add-msg-prefixes": includedPrefixes += try Self.items(of: option).map(Self.unescaped)
      case "include-origin": if try option.isOn() { throw option.needsOrigins }
      case "filter-origins": if try !Self.items(of: option).isEmpty { throw option.needsOrigins }
      case "include-unchanged-toast":
        throw SQLError(.invalidName, "the option \"\(option.name)\" is obsolete", hint: "Values are always complete.")
      default: throw option.unknown(to: .wal2json)
      }
    }
  }

  subscript(flag: Flag) -> Bool { flags.contains(flag) }

  func includes(schema: String, table: String) -> Bool {
    !excludedTables.contains { $0.matches(schema, table) }
      && includedTables.contains { $0.matches(schema, table) }
  }

  func includes(messagePrefix: String) -> Bool {
    let prefix = Array(messagePrefix.utf8)
    return !excludedPrefixes.contains(prefix) && (includedPrefixes.isEmpty || includedPrefixes.contains(prefix))
  }

  // MARK: - Lists

  /// Splits a list at its commas. An item keeps its escapes, and has a space only after a backslash.
  private static func items(of option: PluginOption) throws -> [ArraySlice<UInt8>] {
    let text = Array((option.value ?? "").utf8)
    guard !text.allSatisfy({ $0.isSpace }) else { return [] }
    return try split(text[...]) { $0.is(",") }.map { padded in
      let words = split(padded) { $0.isSpace }.filter { !$0.isEmpty }
      guard words.count == 1 else { throw option.invalid(expected: "a list with commas", .invalidName) }
      return words[0]
    }
  }

  private static func patterns(of option: PluginOption) throws -> [TablePattern] {
    func name(_ text: ArraySlice<UInt8>) -> [UInt8]? { text.elementsEqual("*".utf8) ? nil : unescaped(text) }
    return try items(of: option).map { item in
      let parts = split(item) { $0.is(".") }
      guard parts.count > 1 else { throw option.invalid(expected: "names of the form schema.table", .invalidName) }
      return TablePattern(schema: name(parts[0]), table: name(item[parts[1].startIndex...]))
    }
  }

  /// Splits at the separators that no backslash escapes.
  private static func split(_ text: ArraySlice<UInt8>, at isSeparator: (UInt8) -> Bool) -> [ArraySlice<UInt8>] {
    var isEscaped = false
    return text.split(omittingEmptySubsequences: false) { byte in
      defer { isEscaped = !isEscaped && byte.is("\\") }
      return !isEscaped && isSeparator(byte)
    }
  }

  private static func unescaped(_ text: ArraySlice<UInt8>) -> [UInt8] {
    var isEscape = false
    return text.filter { byte in
      isEscape = !isEscape && byte.is("\\")
      return !isEscape
    }
  }
}
