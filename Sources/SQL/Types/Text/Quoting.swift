/// Writes and reads names and strings in SQL's syntax.
package enum Quoting {
  /// The keywords that cannot be used as every kind of name (PostgreSQL's manual, appendix C).
  private static let reserved = Set(
    """
    all analyse analyze and any array as asc asymmetric authorization between bigint binary bit boolean both case cast char \
    character check coalesce collate collation column concurrently constraint create cross current_catalog current_date \
    current_role current_schema current_time current_timestamp current_user dec decimal default deferrable desc distinct do \
    else end except exists extract false fetch float for foreign freeze from full grant greatest group grouping having ilike \
    in initially inner inout int integer intersect interval into is isnull join lateral leading least left like limit \
    localtime localtimestamp national natural nchar none normalize not notnull null nullif numeric offset on only or order \
    out outer overlaps overlay placing position precision primary real references returning right row select session_user \
    setof similar smallint some substring symmetric table tablesample then time timestamp to trailing treat trim true union \
    unique user using values varchar variadic verbose when where window with xmlattributes xmlconcat xmlelement xmlexists \
    xmlforest xmlnamespaces xmlparse xmlpi xmlroot xmlserialize xmltable
    """.split(separator: " ").map(String.init))

  /// Quotes a name only if that is necessary.
  package static func identifier(_ name: String) -> String {
    let isPlain = name.utf8.allSatisfy { $0.isLetter && $0.lowercased == $0 || $0.isDigit || $0.is("_") }
    guard !isPlain || name.utf8.first?.isDigit ?? true || reserved.contains(name) else { return name }
    return "\"" + doubling([0x22], in: name) + "\""
  }

  package static func literal(_ text: String) -> String {
    (text.utf8.contains(0x5C) ? "E'" : "'") + doubling([0x27, 0x5C], in: text) + "'"
  }

  /// Quotes a string without escapes.
  package static func standardLiteral(_ text: String) -> String { "'" + doubling([0x27], in: text) + "'" }

  private static func doubling(_ special: [UInt8], in text: String) -> String {
    String(verbatim: text.utf8.flatMap { special.contains($0) ? [$0, $0] : [$0] })
  }

  /// Splits a list of optionally quoted names, and folds the unquoted ones. Returns nil if the syntax is wrong.
  package static func identifiers(in text: String, separator: Unicode.Scalar) -> [String]? {
    var scanner = TextScanner(Array(Array(text.utf8).trimmed))
    var names = [String]()
    guard !scanner.isAtEnd else { return [] }
    repeat {
      scanner.skipSpaces()
      var name: [UInt8] = []
      if scanner.take("\"") {
        while true {
          name += scanner.take { !$0.is("\"") }
          guard scanner.take("\"") else { return nil }
          guard scanner.take("\"") else { break }
          name.append(0x22)
        }
      } else {
        name = scanner.take { !$0.isSpace && !$0.is(separator) }.map(\.lowercased)
        guard !name.isEmpty else { return nil }
      }
      names.append(String(utf8: name.truncated(toBytes: 63)))
      scanner.skipSpaces()
    } while scanner.take(separator)
    return scanner.isAtEnd ? names : nil
  }
}
