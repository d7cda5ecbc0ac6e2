/// The token types of the default parser (PostgreSQL's manual, section 12.5). The catalog stores the raw values.
package enum TokenType: Int, CaseIterable, Sendable {
  case asciiWord = 1
  case word, numberedWord, email, url, host, scientific, version, numberedPart, part, asciiPart, blank, tag
  case protocolHead, numberedCompound, asciiCompound, compound, urlPath, file, decimal, signed, unsigned, entity

  private static let names: [(alias: String, description: String)] = [
    ("asciiword", "Word, all ASCII"), ("word", "Word, all letters"), ("numword", "Word, letters and digits"),
    ("email", "Email address"), ("url", "URL"), ("host", "Host"), ("sfloat", "Scientific notation"),
    ("version", "Version number"), ("hword_numpart", "Hyphenated word part, letters and digits"),
    ("hword_part", "Hyphenated word part, all letters"), ("hword_asciipart", "Hyphenated word part, all ASCII"),
    ("blank", "Space symbols"), ("tag", "XML tag"), ("protocol", "Protocol head"),
    ("numhword", "Hyphenated word, letters and digits"), ("asciihword", "Hyphenated word, all ASCII"),
    ("hword", "Hyphenated word, all letters"), ("url_path", "URL path"), ("file", "File or path name"),
    ("float", "Decimal notation"), ("int", "Signed integer"), ("uint", "Unsigned integer"), ("entity", "XML entity"),
  ]

  package var alias: String { Self.names[rawValue - 1].alias }
  package var description: String { Self.names[rawValue - 1].description }

  /// Whether the next tokens repeat this token's text in parts.
  var hasParts: Bool { self == .url || self == .numberedCompound || self == .asciiCompound || self == .compound }
}
