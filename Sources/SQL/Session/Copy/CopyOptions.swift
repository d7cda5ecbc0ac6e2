import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

/// The options of COPY. They are checked in PostgreSQL's order, and with its errors.
struct CopyOptions {
  enum Format: String { case text, csv, binary }

  /// Whether the first line has the names of the columns, and whether they are checked.
  enum Header { case absent, present, matched }

  /// Which notices report the rows that ON_ERROR skips: none, their number, or also each of them.
  enum Verbosity: String { case silent, `default`, verbose }

  private(set) var format = Format.text
  private(set) var delimiter = UInt8(ascii: "\t")
  private(set) var null = Array("\\N".utf8)
  private(set) var header = Header.absent
  private(set) var quote = UInt8(ascii: "\"")
  private(set) var escape = UInt8(ascii: "\"")
  /// Set if the data is not UTF-8.
  private(set) var transcoder: Transcoder?
  /// The text of a field that stands for the column's default.
  private(set) var defaultMarker: [UInt8]?
  /// Whether rows with invalid values are skipped, and how many of them at most.
  private(set) var skipsInvalidRows = false
  private(set) var rejectLimit: Int?
  private(set) var verbosity = Verbosity.default
  private let given: [Syntax.Option]

  /// The start of binary data. Flags and the length of a header extension follow, each in four bytes.
  static let binarySignature: [UInt8] = Array("PGCOPY\n".utf8) + [0xFF, 0x0D, 0x0A, 0]
  private static let names = [
    "format", "freeze", "encoding", "delimiter", "null", "header", "quote", "escape", "force_quote", "force_not_null",
    "force_null", "default", "on_error", "reject_limit", "log_verbosity",
  ]

  init(_ options: [Syntax.Option], direction: Syntax.Copy.Direction, clientEncoding: Transcoder? = nil) throws {
    transcoder = clientEncoding
    given = options
    let isInput = if case .from = direction { true } else { false }
    try checkNames()
    try readFormat()
    try readHeader(isInput: isInput)
    try readSeparators()
    try readQuoting(isInput: isInput)
    guard !null.contains(delimiter) else {
      throw Self.unavailable("COPY delimiter must not appear in the NULL specification")
    }
    guard format != .csv || !null.contains(quote) else {
      throw Self.unavailable("CSV quote character must not appear in the NULL specification")
    }
    try readDefaultMarker(isInput: isInput)
    try readErrorHandling(isInput: isInput)
  }

  private func option(_ name: String) -> Syntax.Option? { given.first { $0.name == name } }
  private func value(of name: String) -> String? { option(name).map { $0.values.first ?? "" } }
  private static func unavailable(_ message: String) -> SQLError { SQLError(.featureNotSupported, message) }

  private func character(_ name: String) throws -> UInt8? {
    guard let text = value(of: name) else { return nil }
    guard text.utf8.count == 1 else { throw Self.unavailable("COPY \(name) must be a single one-byte character") }
    return text.utf8.first
  }

  /// FREEZE is accepted and has no effect, because it only tunes PostgreSQL's storage.
  private func checkNames() throws {
    for (position, option) in given.enumerated() {
      guard Self.names.contains(option.name) else {
        throw SQLError(.syntaxError, "option \"\(option.name)\" not recognized", at: option.location)
      }
      guard !given[..<position].contains(where: { $0.name == option.name }) else {
        throw SQLError(.syntaxError, "conflicting or redundant options", at: option.location)
      }
    }
  }

  private mutating func readFormat() throws {
    if let name = value(of: "format") {
      guard let known = Format(rawValue: name) else {
        throw SQLError.invalidParameter("COPY format \"\(name)\" not recognized")
      }
      format = known
    }
    guard let name = value(of: "encoding") else { return }
    guard let encoding = TextEncoding(name: name) else {
      throw SQLError.invalidParameter("argument to option \"encoding\" must be a valid encoding name")
    }
    // As in PostgreSQL, binary data always has the client's encoding.
    if format != .binary { transcoder = try Transcoder(encoding) }
  }

  private mutating func readHeader(isInput: Bool) throws {
    guard let text = value(of: "header") else { return }
    switch text.asciiLowercased {
    case "", "true", "on", "1": header = .present
    case "false", "off", "0": header = .absent
    case "match":
      guard isInput else { throw Self.unavailable("cannot use \"\(text)\" with HEADER in COPY TO") }
      header = .matched
    default: throw SQLError(.syntaxError, "header requires a Boolean value or \"match\"")
    }
  }

  private mutating func readSeparators() throws {
    for name in ["delimiter", "null"] where format == .binary && option(name) != nil {
      throw SQLError(.syntaxError, "cannot specify \(name.uppercased()) in BINARY mode")
    }
    if format == .csv {
      delimiter = UInt8(ascii: ",")
      null = []
    }
    delimiter = try character("delimiter") ?? delimiter
    if let text = value(of: "null") { null = Array(text.utf8) }
    guard !delimiter.is("\n"), !delimiter.is("\r") else {
      throw SQLError.invalidParameter("COPY delimiter cannot be newline or carriage return")
    }
    guard !null.contains(where: { $0.is("\n") || $0.is("\r") }) else {
      throw SQLError.invalidParameter("COPY null representation cannot use newline or carriage return")
    }
    // These have a meaning after a backslash.
    guard format == .csv || !"\\.abcdefghijklmnopqrstuvwxyz0123456789".utf8.contains(delimiter) else {
      throw SQLError.invalidParameter("COPY delimiter cannot be \"\(Unicode.Scalar(delimiter))\"")
    }
    guard format != .binary || header == .absent else { throw Self.unavailable("cannot specify HEADER in BINARY mode") }
  }

  private mutating func readQuoting(isInput: Bool) throws {
    try requireCSV(for: "quote")
    quote = try character("quote") ?? quote
    guard format != .csv || delimiter != quote else {
      throw SQLError.invalidParameter("COPY delimiter and quote must be different")
    }
    try requireCSV(for: "escape")
    escape = try character("escape") ?? quote
    for (name, isForInput) in [("force_quote", false), ("force_not_null", true), ("force_null", true)] {
      try requireCSV(for: name)
      guard option(name) == nil || isInput == isForInput else {
        throw Self.unavailable("COPY \(Self.words(of: name)) only available using COPY \(isForInput ? "FROM" : "TO")")
      }
    }
  }

  private mutating func readDefaultMarker(isInput: Bool) throws {
    guard let marker = value(of: "default").map({ Array($0.utf8) }) else { return }
    guard format != .binary else { throw SQLError(.syntaxError, "cannot specify DEFAULT in BINARY mode") }
    guard !marker.contains(where: { $0.is("\n") || $0.is("\r") }) else {
      throw SQLError.invalidParameter("COPY default representation cannot use newline or carriage return")
    }
    guard isInput else { throw Self.unavailable("COPY DEFAULT cannot be used with COPY TO") }
    guard !marker.contains(delimiter), format != .csv || !marker.contains(quote) else {
      throw Self.unavailable("the delimiter and the quote character must not appear in the DEFAULT specification")
    }
    guard marker != null else { throw Self.unavailable("the NULL and DEFAULT specifications cannot be the same") }
    defaultMarker = marker
  }

  private mutating func readErrorHandling(isInput: Bool) throws {
    if let action = value(of: "on_error")?.asciiLowercased {
      guard isInput else { throw SQLError.invalidParameter("COPY ON_ERROR cannot be used with COPY TO") }
      guard action == "stop" || action == "ignore" else {
        throw SQLError.invalidParameter("COPY ON_ERROR \"\(action)\" not recognized")
      }
      skipsInvalidRows = action == "ignore"
    }
    guard format != .binary || !skipsInvalidRows else {
      throw SQLError(.syntaxError, "only ON_ERROR STOP is allowed in BINARY mode")
    }
    if let name = value(of: "log_verbosity") {
      guard let known = Verbosity(rawValue: name.asciiLowercased) else {
        throw SQLError.invalidParameter("COPY LOG_VERBOSITY \"\(name)\" not recognized")
      }
      verbosity = known
    }
    guard let text = value(of: "reject_limit") else { return }
    let limit = try TextFormat.integer(Array(text.utf8), as: .int8)
    guard limit > 0 else { throw SQLError.invalidParameter("REJECT_LIMIT (\(limit)) must be greater than zero") }
    guard skipsInvalidRows else { throw SQLError.invalidParameter("COPY REJECT_LIMIT requires ON_ERROR IGNORE") }
    rejectLimit = Int(limit)
  }

  private func requireCSV(for name: String) throws {
    guard format != .csv, option(name) != nil else { return }
    throw Self.unavailable("COPY \(Self.words(of: name)) available only in CSV mode")
  }

  private static func words(of name: String) -> String { name.split(separator: "_").joined(separator: " ") }

  /// Returns for each of the copied columns whether an option, such as `force_null`, names it. `table` is nil for a query.
  ///
  /// Throws 42703 or 42P10 if the option names another column.
  func columns(_ names: [String], of table: TableDescriptor?, forcedBy name: String) throws -> [Bool] {
    let listed = option(name)?.values ?? []
    if let unknown = listed.first(where: { $0 != "*" && !names.contains(exactly: $0) }) {
      guard table?.columns.contains(where: { $0.name === unknown }) == true else {
        let relation = table.map { " of relation \"\($0.name)\"" } ?? ""
        throw SQLError(.undefinedColumn, "column \"\(unknown)\"\(relation) does not exist")
      }
      throw SQLError(.invalidColumnReference, "\(name.uppercased()) column \"\(unknown)\" not referenced by COPY")
    }
    return names.map { listed.contains(exactly: $0) || listed == ["*"] }
  }
}
