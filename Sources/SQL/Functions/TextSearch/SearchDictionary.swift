import FSCStemmer
import FSEncoding
import FSSQLTypes

/// A dictionary of text search, which turns a token into a lexeme (PostgreSQL's manual, section 12.6).
///
/// A stemmer has state, so only one session may use an instance.
package final class SearchDictionary {
  package enum Result {
    case lexeme([UInt8])
    case stopWord
    /// The next dictionary gets this text in place of the token.
    case filtered([UInt8])
    /// The next dictionary gets the token.
    case unrecognized
  }

  private let template: DictionaryDefinition.Template
  /// Never iterated.
  private var stopWords: Set<[UInt8]> = []
  /// For each `slot`, whether a stop word has it. This spares most words the hashing.
  private var stopSlots = [Bool](repeating: false, count: 1_024)
  private var accepts = true
  private var stemmer: OpaquePointer?

  /// No language has longer words, and stemming them can be slow.
  private static let stemmedBytesMax = 1_000

  /// Throws 22023 for an invalid option, 42704 for an unknown language, and F0000 for an unknown list.
  package init(_ definition: DictionaryDefinition) throws {
    template = definition.template
    guard Set(definition.options.map(\.name)).count == definition.options.count else {
      throw SQLError(.invalidParameterValue, "a dictionary parameter is given more than once")
    }
    for option in definition.options { try set(option.name, to: option.value) }
    if template == .snowball, stemmer == nil { throw SQLError(.invalidParameterValue, "missing Language parameter") }
    if template == .unaccent, definition.options.isEmpty {
      throw SQLError(.invalidParameterValue, "missing Rules parameter")
    }
  }

  deinit { sb_stemmer_delete(stemmer) }

  private func set(_ option: String, to value: String) throws {
    let missingFile = SQLError(SQLState("F0000"), "there is no built-in list of \(option) named \"\(value)\"")
    switch (option, template) {
    case ("stopwords", .simple), ("stopwords", .snowball):
      guard let list = WordLists.stopWords[value] else { throw missingFile }
      let words = list.utf8.split(whereSeparator: \.isSpace).map { [UInt8]($0) }
      stopWords = Set(words)
      for word in words { stopSlots[slot(of: word)] = true }
    case ("accept", .simple):
      guard let flag = TextFormat.boolean(value) else {
        throw SQLError(.syntaxError, "accept requires a Boolean value")
      }
      accepts = flag
    case ("language", .snowball):
      stemmer = sb_stemmer_new(value.asciiLowercased, "UTF_8")
      guard stemmer != nil else {
        throw SQLError(
          .undefinedObject, "no Snowball stemmer available for language \"\(value)\" and encoding \"UTF8\"")
      }
    case ("rules", .unaccent): guard value == "unaccent" else { throw missingFile }
    default:
      throw SQLError(.invalidParameterValue, "unrecognized \(template.rawValue) dictionary parameter: \"\(option)\"")
    }
  }

  private func slot(of word: [UInt8]) -> Int { word.reduce(0) { $0 &* 31 &+ Int($1) } & (stopSlots.count - 1) }

  package func lexize(_ token: [UInt8], letters: Letters) throws -> Result {
    if template == .unaccent {
      let plain = try Self.withoutAccents(token)
      return plain == token ? .unrecognized : .filtered(plain)
    }
    let word = letters.lowercased(token)
    guard !word.isEmpty, !stopSlots[slot(of: word)] || !stopWords.contains(word) else { return .stopWord }
    guard let stemmer, token.count <= Self.stemmedBytesMax else { return accepts ? .lexeme(word) : .unrecognized }
    guard let stem = sb_stemmer_stem(stemmer, word, Int32(word.count)) else {
      throw SQLError(.outOfMemory, "out of memory")
    }
    let count = Int(sb_stemmer_length(stemmer))
    let stemmed = UnsafeRawBufferPointer(start: stem, count: count)
    return .lexeme(count == 0 || word.withBytes { $0.equals(stemmed) } ? word : [UInt8](copying: stemmed))
  }

  /// Never iterated.
  private static let unaccented: [UInt32: [UInt8]] = {
    var rules: [UInt32: [UInt8]] = [:]
    for rule in WordLists.unaccented.utf8.split(whereSeparator: \.isSpace) {
      let code = rule.prefix { !$0.is("=") }
      rules[UInt32(String(utf8: code), radix: 16) ?? 0] = Array(rule.dropFirst(code.count + 1))
    }
    return rules
  }()

  package static func withoutAccents(_ text: [UInt8]) throws -> [UInt8] {
    guard text.contains(where: { $0 >= 0x80 }) else { return text }
    try SQLLimits.checkLength(2 * text.count)
    var out: [UInt8] = []
    for scalar in String(verbatim: text).unicodeScalars {
      if !scalar.isASCII, let plain = unaccented[scalar.value] { out += plain } else { out += scalar.utf8 }
    }
    return out
  }
}
