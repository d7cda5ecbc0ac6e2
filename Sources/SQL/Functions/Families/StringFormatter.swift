import FSSQLTypes

/// The function `format`, which expands `%[position$][-][width]type`.
///
/// The width is a number, `*` for the next argument, or `*position$`. The type is `s`, `I` or `L`.
struct StringFormatter {
  private var scanner: TextScanner
  /// The text forms of the arguments; nil for null.
  private let arguments: [[UInt8]?]
  private var nextArgument = 0

  static func format(_ pattern: [UInt8], _ arguments: [[UInt8]?]) throws -> Datum {
    var formatter = StringFormatter(scanner: TextScanner(pattern), arguments: arguments)
    var out: [UInt8] = []
    while true {
      out += formatter.scanner.take { !$0.is("%") }
      try SQLLimits.checkLength(out.count)
      guard formatter.scanner.take("%") else { return .bytes(out) }
      out.append(formatter.scanner.take("%") ? "%" : try formatter.takeSpecifier())
    }
  }

  private mutating func takeSpecifier() throws -> String {
    let position = try takePosition()
    let isLeftAligned = !scanner.take(while: { $0.is("-") }).isEmpty
    let width = try takeWidth()
    let type = scanner.next
    guard "sIL".utf8.contains(type) else { throw SQLError.invalidParameter("unrecognized format() type specifier") }
    scanner.offset += 1
    let value = try takeArgument(at: position).map { String(verbatim: $0) }
    var text = value ?? ""
    if type.is("L") { text = value.map(Quoting.literal) ?? "NULL" }
    if type.is("I") {
      guard let value else {
        throw SQLError(.nullValueNotAllowed, "null values cannot be formatted as an SQL identifier")
      }
      text = Quoting.identifier(value)
    }
    try SQLLimits.checkLength(abs(width))
    let padding = String(repeating: " ", count: max(0, abs(width) - text.unicodeScalars.count))
    return isLeftAligned || width < 0 ? text + padding : padding + text
  }

  private mutating func takeNumber() throws -> Int? {
    guard let number = scanner.takeNumber() else { return nil }
    guard number <= Int32.max else { throw SQLError(.numericValueOutOfRange, "number is out of range") }
    return number
  }

  /// Takes `position$` if it follows. The result counts from 0.
  private mutating func takePosition() throws -> Int? {
    let start = scanner.offset
    guard let number = try takeNumber(), scanner.take("$") else {
      scanner.offset = start
      return nil
    }
    guard number > 0 else {
      throw SQLError.invalidParameter("format specifies argument 0, but arguments are numbered from 1")
    }
    return number - 1
  }

  /// A negative width aligns to the left.
  private mutating func takeWidth() throws -> Int {
    guard scanner.take("*") else { return try takeNumber() ?? 0 }
    let position = try takePosition()
    return try takeArgument(at: position).map { Int(try TextFormat.integer($0, as: .int4)) } ?? 0
  }

  private mutating func takeArgument(at position: Int?) throws -> [UInt8]? {
    let index = position ?? nextArgument
    guard index < arguments.count else { throw SQLError.invalidParameter("too few arguments for format()") }
    nextArgument = index + 1
    return arguments[index]
  }
}
