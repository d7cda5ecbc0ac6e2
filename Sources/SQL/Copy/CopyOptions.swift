import FSSQLSyntax
import FSSQLTypes

/// The options of COPY.
struct CopyOptions {
  enum Format: String { case text, csv, binary }

  private(set) var format = Format.text
  private(set) var delimiter = UInt8(ascii: "\t")
  private(set) var null = Array("\\N".utf8)
  private(set) var hasHeader = false
  private(set) var quote = UInt8(ascii: "\"")
  private(set) var escape = UInt8(ascii: "\"")
  /// The column names of `force_quote`, `force_not_null` and `force_null`. `*` stands for all. Never iterated.
  private var forced: [String: [String]] = [:]

  /// The start of binary data: a signature, flags, and the length of a header extension.
  static let binaryHeader = Array("PGCOPY\n".utf8) + [0xFF, 0x0D, 0x0A, 0] + repeatElement(0, count: 8)

  init(_ options: [Syntax.Option], direction: Syntax.Copy.Direction) throws {
    guard Set(options.map(\.name)).count == options.count else {
      throw SQLError(.syntaxError, "conflicting or redundant options")
    }
    if let name = options.first(where: { $0.name == "format" })?.values.first {
      guard let known = Format(rawValue: name) else {
        throw SQLError.invalidParameter("COPY format \"\(name)\" not recognized")
      }
      format = known
    }
    if format == .csv { (delimiter, null) = (UInt8(ascii: ","), []) }
    let isInput = if case .from = direction { true } else { false }
    for option in options.sorted(by: { $0.name == "quote" && $1.name != "quote" }) {
      try apply(option, isInput: isInput)
    }
    let isReserved =
      format == .text
      && (delimiter.is("\\") || delimiter.is(".") || delimiter.isDigit
        || delimiter.isLetter && delimiter.lowercased == delimiter)
    guard !isReserved, !(null + [delimiter]).contains(where: { $0 == 10 || $0 == 13 }),
      format != .csv || delimiter != quote, !null.contains(delimiter)
    else {
      throw SQLError.invalidParameter("the COPY delimiter or null string conflicts with the format")
    }
  }

  private mutating func apply(_ option: Syntax.Option, isInput: Bool) throws {
    let value = Array((option.values.first ?? "").utf8)
    func character() throws -> UInt8 {
      guard value.count == 1 else {
        throw SQLError(.featureNotSupported, "COPY \(option.name) must be a single one-byte character")
      }
      return value[0]
    }
    switch (option.name, format) {
    // FREEZE only tunes PostgreSQL's storage.
    case ("format", _), ("freeze", _): break
    case ("encoding", _):
      guard EncodingName.isUTF8(String(utf8: value)) else {
        throw SQLError.unsupported("an encoding other than UTF8", at: option.location)
      }
    case ("delimiter", .text), ("delimiter", .csv): delimiter = try character()
    case ("null", .text), ("null", .csv): null = value
    case ("header", .text), ("header", .csv):
      guard let isOn = value.isEmpty ? true : TextFormat.boolean(String(utf8: value)) else {
        throw SQLError.unsupported("this value of HEADER", at: option.location)
      }
      hasHeader = isOn
    case ("quote", .csv): (quote, escape) = (try character(), try character())
    case ("escape", .csv): escape = try character()
    case ("force_quote", .csv) where !isInput, ("force_not_null", .csv) where isInput,
      ("force_null", .csv) where isInput:
      forced[option.name] = option.values
    default:
      let isKnown = ["delimiter", "null", "header", "quote", "escape", "force_quote", "force_not_null", "force_null"]
        .contains(option.name)
      throw SQLError(
        isKnown ? .featureNotSupported : .syntaxError,
        isKnown
          ? "COPY option \(option.name) is not available in this format or direction"
          : "option \"\(option.name)\" not recognized", at: option.location)
    }
  }

  /// Returns for each column whether an option names it.
  func columns(_ names: [String], forcedBy option: String) throws -> [Bool] {
    let listed = forced[option] ?? []
    if let unknown = listed.first(where: { $0 != "*" && !names.contains($0) }) {
      throw SQLError(.invalidColumnReference, "\(option.uppercased()) column \"\(unknown)\" not referenced by COPY")
    }
    return names.map { listed.contains($0) || listed == ["*"] }
  }
}
