/// The statements that define one object.
struct ObjectDefinition {
  enum Subject {
    case object(CatalogAddress)
    /// The definition only adds to an object, as its privileges and its comment do.
    case property(of: CatalogAddress)
    /// The same for a built-in object or a member of an extension.
    case propertyOfUndumpedObject
    case none
  }

  /// The kind and the name, such as `TABLE public.orders`. Reports show it, and `--skip` takes it.
  let label: String
  var kind = ""
  var subject = Subject.none
  /// Whether the application gets the same answers without it, so that a rejection is only a note.
  var isAdvisory = false
  var statements: [String] = []
}

/// Splits the output of `pg_dump --verbose` 13 to 18 into definitions, and adapts them to the dialect of PostgreSQL 15.
///
/// A parser of version 15 would reject a whole script for one newer statement, so this works on tokens. It relies on pg_dump's style:
/// keywords are in upper case, a name with capitals is quoted, and a quote within a string is doubled.
struct DumpScript {
  private struct Token {
    var space: String
    var text: String
  }

  /// The label of the statements before the first object.
  static let preamble = "the settings of the dump"

  private let bytes: [UInt8]
  private var position = 0

  static func definitions(in bytes: [UInt8]) -> [ObjectDefinition] {
    var script = DumpScript(bytes: bytes)
    var definitions = [ObjectDefinition(label: preamble)]
    var headers = HeaderReader()
    while let token = script.nextToken() {
      if let definition = headers.read(token.text) {
        definitions.append(definition)
      } else if !token.text.hasPrefix("--"), !token.text.hasPrefix("\\") {
        let tokens = adapt(script.statement(startingWith: token.text))
        // This only selects a storage engine, and follows whichever object precedes the first table.
        guard tokens.count > 1, tokens[1].text != "default_table_access_method" else { continue }
        definitions[definitions.count - 1].statements.append(tokens.map { $0.space + $0.text }.joined())
      }
    }
    return definitions
  }

  private init(bytes: [UInt8]) { self.bytes = bytes }

  /// Reads up to the semicolon that is neither in parentheses nor in the body of a routine.
  private mutating func statement(startingWith first: String) -> [Token] {
    var tokens = [Token(space: "", text: first)]
    var depth = 0
    while let token = nextToken() {
      switch (tokens[tokens.count - 1].text, token.text) {
      case (_, "("), ("BEGIN", "ATOMIC"): depth += 1
      case (_, ")"), (";", "END"), ("ATOMIC", "END"): depth -= 1
      case (_, ";") where depth == 0: return tokens
      default: break
      }
      tokens.append(token)
    }
    return tokens
  }

  /// A comment or a command of psql is one token. A doubled quote ends one token and starts the next.
  private mutating func nextToken() -> Token? {
    let spaceStart = position
    skip { $0 <= 32 }
    guard position < bytes.count else { return nil }
    let start = position
    let first = bytes[start]
    let dollar = UInt8(ascii: "$")
    position += 1
    if first == UInt8(ascii: "\\") || bytes[start...].starts(with: "--".utf8) {
      skip { $0 != 10 }
    } else if "'\"".utf8.contains(first) {
      skip(past: [first])
    } else if first == dollar {
      skip(while: Self.isInWord)
      if bytes[position...].first == dollar {
        position += 1
        skip(past: bytes[start..<position])
      }
    } else if Self.isInWord(first) {
      skip { Self.isInWord($0) || $0 == dollar }
    }
    return Token(
      space: String(decoding: bytes[spaceStart..<start], as: UTF8.self),
      text: String(decoding: bytes[start..<position], as: UTF8.self))
  }

  private static func isInWord(_ byte: UInt8) -> Bool {
    let character = Character(Unicode.Scalar(byte))
    return byte >= 128 || character == "_" || character.isLetter || character.isNumber
  }

  private mutating func skip(while matches: (UInt8) -> Bool) {
    while position < bytes.count, matches(bytes[position]) { position += 1 }
  }

  private mutating func skip(past end: ArraySlice<UInt8>) {
    while position < bytes.count, !bytes[position...].starts(with: end) { position += 1 }
    position = min(position + end.count, bytes.count)
  }

  // MARK: - Newer dialects

  /// Returns no tokens if nothing is left of the statement.
  private static func adapt(_ tokens: [Token]) -> [Token] {
    let words = tokens.map(\.text)
    // Before version 17, only owners maintain a table.
    if let index = words.firstIndex(of: "MAINTAIN") { return removingListItem(index..<index + 1, from: tokens) }
    // An internal option of columns, which only the server's own pg_dump hides.
    if words.starts(with: ["ALTER"]), let index = words.lastIndex(of: "pg_attver"), index + 3 < words.count,
      words[index + 1] == "=", words.contains("COLUMN"), !words.contains("DEFAULT")
    {
      return removingListItem(index..<index + 3, from: tokens)
    }
    // A virtual generated column has the same values when it is stored.
    var result = tokens
    for start in words.indices where words[start...].starts(with: ["GENERATED", "ALWAYS", "AS", "("]) {
      var depth = 0
      for index in start + 3..<words.count {
        if words[index] == "(" { depth += 1 }
        if words[index] == ")" { depth -= 1 }
        guard depth == 0 else { continue }
        if words[(index + 1)...].first != "STORED" { result[index].text = ") STORED" }
        break
      }
    }
    return result
  }

  private static func removingListItem(_ item: Range<Int>, from tokens: [Token]) -> [Token] {
    let before = Array(tokens[..<item.lowerBound])
    var after = Array(tokens[item.upperBound...])
    if before.last?.text == "," { return Array(before.dropLast()) + after }
    guard after.first?.text == "," else { return [] }
    after[0].text = " "
    return before + after
  }
}

/// Reads the comments that precede each definition:
///
///     -- TOC entry 3301 (class 0 OID 0)
///     -- Dependencies: 215
///     -- Name: TABLE orders; Type: ACL; Schema: public; Owner: ann
///
/// Only an entry without an address of its own lists dependencies. The first is the entry of the object that it describes.
private struct HeaderReader {
  /// By the number of the entry.
  private var addresses: [Substring: CatalogAddress] = [:]
  private var subject = ObjectDefinition.Subject.none

  /// Returns an empty definition if the text is the last line of a header.
  mutating func read(_ text: String) -> ObjectDefinition? {
    guard text.hasPrefix("-- ") else { return nil }
    let numbers = text.split { !$0.isNumber }
    if text.hasPrefix("-- TOC entry "), numbers.count == 3 {
      let address = numbers[1] == "0" ? nil : CatalogAddress(catalog: String(numbers[1]), oid: String(numbers[2]))
      addresses[numbers[0]] = address
      subject = address.map { .object($0) } ?? .none
    } else if text.hasPrefix("-- Dependencies: "), case .none = subject, let first = numbers.first {
      subject = addresses[first].map { .property(of: $0) } ?? .propertyOfUndumpedObject
    }
    guard text.hasPrefix("-- Name: ") else { return nil }
    defer { subject = .none }
    let fields = Self.fields(of: text)
    guard fields.count == 4 else { return ObjectDefinition(label: String(text.dropFirst(3)), subject: subject) }
    let kind = fields[1]
    return ObjectDefinition(
      label: "\(kind) " + (fields[2] == "-" ? "" : "\(fields[2]).") + fields[0], kind: kind, subject: subject,
      isAdvisory: kind == "STATISTICS" || kind == "COMMENT")
  }

  /// Returns the name, the type, the schema and the owner. Names can contain semicolons, so only the next key ends a field.
  private static func fields(of header: String) -> [String] {
    var keys: [String] = ["-- Name: ", " Type: ", " Schema: ", " Owner: "]
    var values: [String] = []
    for part in header.split(separator: ";", omittingEmptySubsequences: false) {
      if let key = keys.first, part.hasPrefix(key) {
        values.append(String(part.dropFirst(key.count)))
        keys.removeFirst()
      } else if !values.isEmpty {
        values[values.count - 1] += ";\(part)"
      }
    }
    return values
  }
}
