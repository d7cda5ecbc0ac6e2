import FSSQLTypes

/// Turns texts into lexemes with one text search configuration: each token goes to the dictionaries for its type, until one of them
/// recognizes it. A recognized token takes a position, even if it is a stop word.
package struct TextAnalyzer {
  /// By the raw value of the token type, minus 1.
  private let dictionaries: [[SearchDictionary]]
  let context: any FunctionContext

  package init(_ dictionaries: [[SearchDictionary]], _ context: any FunctionContext) {
    precondition(dictionaries.count == TokenType.entity.rawValue, "each token type has a list")
    self.dictionaries = dictionaries
    self.context = context
  }

  /// Visits each token that is not too long, with its lexeme if it has one. Positions start at 1.
  func analyze(_ text: [UInt8], visit: (Tokenizer.Token, _ lexeme: [UInt8]?, _ position: Int) throws -> Void) throws {
    let letters = context.letters
    var tokenizer = try Tokenizer(text, context)
    var position = 0
    while let token = try tokenizer.next() {
      guard token.text.count <= TSVector.lexemeBytesMax else { continue }
      var lexeme: [UInt8]?
      switch try lexize(token, letters) {
      case .lexeme(let found):
        if found.count <= TSVector.lexemeBytesMax { lexeme = found }
        position += 1
      case .stopWord: position += 1
      case .filtered, .unrecognized: break
      }
      try visit(token, lexeme, position)
    }
  }

  private func lexize(_ token: Tokenizer.Token, _ letters: Letters) throws -> SearchDictionary.Result {
    var filtered: [UInt8]?
    for dictionary in dictionaries[token.type.rawValue - 1] {
      switch try dictionary.lexize(filtered ?? Array(token.text), letters: letters) {
      case .filtered(let text): filtered = text
      case .unrecognized: break
      case let result: return result
      }
    }
    return .unrecognized
  }

  /// Returns the `tsvector` of several texts. One position stays empty between them, so that no phrase spans two.
  package func vector(of texts: [[UInt8]]) throws -> Datum {
    var builder = VectorBuilder(limit: TSVector.bytesMax)
    var base = 0
    for text in texts {
      var length = 0
      var gap = 0
      try analyze(text) { _, lexeme, position in
        length = position
        guard let lexeme else { return }
        try builder.add(lexeme, at: base + position)
        gap = 1
      }
      base += length + gap
    }
    return try builder.finish()
  }
}

/// Collects the lexemes of a document in the order of their positions.
struct VectorBuilder {
  private let limit: Int
  private var size = 0
  private var entries: [TSVector.Entry] = []
  /// Never iterated.
  private var indexes: [[UInt8]: Int] = [:]

  /// The limit is in bytes.
  init(limit: Int) { self.limit = limit }

  mutating func add(_ lexeme: [UInt8], at number: Int) throws {
    let position = TSVector.Position(number)
    guard let index = indexes[lexeme] else {
      size += lexeme.count + 4
      guard size <= limit else { throw TSVector.tooLong }
      indexes[lexeme] = entries.count
      return entries.append(TSVector.Entry(lexeme, [position]))
    }
    if entries[index].positions.count < TSVector.positionsPerLexemeMax - 1, entries[index].positions.last != position {
      entries[index].positions.append(position)
    }
  }

  func finish() throws -> Datum { try TSVector(merging: entries).datum(limit: limit) }
}
