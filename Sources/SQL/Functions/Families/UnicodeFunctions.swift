import FSSQLTypes

/// Normal forms, and `parse_ident`.
enum UnicodeFunctions {
  static func add(to table: inout FunctionTable) {
    table.add("normalize", [.text, .text], .text, optional: 1) { .bytes(try normalized($0)) }
    table.add("is_normalized", [.text, .text], .bool, optional: 1) { .bool(try normalized($0) == $0[0].bytes) }
    table.add("parse_ident", [.text, .bool], SQLType.text.array ?? .anyArray, optional: 1) { call in
      .list(try parts(ofName: call[0].bytes, isStrict: call.optional(1)?.isTrue ?? true), of: .text)
    }
  }

  static func addProperties(to table: inout FunctionTable) {
    table.add("unicode_assigned", [.text], .bool) { call in
      .bool(call[0].string.unicodeScalars.allSatisfy { $0.properties.generalCategory != .unassigned })
    }
    table.add("unicode_version", [], .text) { _ in .text(version) }
  }

  /// The version of the character data that `unicode_assigned` uses. Each version of Unicode adds characters to the first two planes.
  private static let version: String = {
    var newest = (major: 1, minor: 1)
    for code in UInt32(0)..<0x2_0000 {
      if let age = Unicode.Scalar(code)?.properties.age, age > newest { newest = age }
    }
    return "\(newest.major).\(newest.minor)"
  }()

  private static func normalized(_ call: Call) throws -> [UInt8] {
    let form = call.optional(1)?.string.asciiLowercased ?? "nfc"
    guard form.hasPrefix("nf"), let mapping = TextMapping(rawValue: form) else {
      throw SQLError.invalidParameter("invalid normalization form: \(form)")
    }
    return try mapping.apply(to: call[0].bytes)
  }

  /// Unless `isStrict`, anything may follow the last part. Throws 22023.
  private static func parts(ofName text: [UInt8], isStrict: Bool) throws -> [Datum] {
    var invalid: SQLError { .invalidParameter("string is not a valid identifier: \"\(String(utf8: text))\"") }
    var scanner = TextScanner(text)
    var parts: [Datum] = []
    repeat {
      scanner.skipSpaces()
      var part: [UInt8] = []
      if scanner.next.is("\"") {
        while scanner.take("\"") {
          part += scanner.take { !$0.is("\"") }
          guard scanner.take("\"") else { throw invalid }
          if scanner.next.is("\"") { part.append(scanner.next) }
        }
      } else if !scanner.next.isDigit, !scanner.next.is("$") {
        part = scanner.take { $0.isLetter || $0.isDigit || $0.is("_") || $0.is("$") || $0 >= 0x80 }.map(\.lowercased)
      }
      guard !part.isEmpty else { throw invalid }
      parts.append(.bytes(part))
      try SQLLimits.checkArrayLength(parts.count)
      try SQLLimits.checkMemory(64 * parts.count)
      scanner.skipSpaces()
    } while scanner.take(".")
    guard scanner.isAtEnd || !isStrict else { throw invalid }
    return parts
  }
}
