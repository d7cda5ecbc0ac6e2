import FSEncoding
import FSSQLFunctions
import FSSQLTypes

/// The terms of an `ltree` value in an inverted index, and the searches for them (Docs/Decisions/0231).
///
/// The path `top.big_cats` has these, and an array has those of all its elements:
///
///     path       top.big_cats          finds it by equality, and as an ancestor
///     ancestor   top, top.big_cats     find it as a descendant, and by the leading labels of a pattern
///     word       top, big, cats        find it by the other labels of a pattern, with any modifiers
struct LabelTerms {
  typealias Search = InvertedTerms.Search

  /// The first byte of a term.
  private enum Kind: UInt8 {
    case path = 2
    case ancestor
    /// Its ASCII letters are in lower case.
    case word
    /// The path has a character outside ASCII, whose lower case could be any letter.
    case otherCharacters
  }

  /// Returns the search for a term, or for all terms that start with it.
  let find: (_ term: [UInt8], _ isPrefix: Bool) -> Search

  /// Returns the hash of each ancestor of a path, from the empty one to the path itself.
  private static func hashes(of labels: [LabelPath.Label]) -> [UInt64] {
    labels.reduce(into: [0]) { hashes, label in
      hashes.append(label.withUnsafeBytes { stableHash($0, seed: hashes[hashes.count - 1]) })
    }
  }

  private static func term(_ kind: Kind, hash: UInt64) -> [UInt8] {
    var term = [kind.rawValue]
    term.appendBigEndian(hash)
    return term
  }

  private static func term(word: LabelPath.Label) -> [UInt8] { [Kind.word.rawValue] + word.map(\.lowercased) }

  /// Takes a path or an array of paths. Some terms may be repeated. Throws 2202E or 22004.
  static func terms(of value: Datum, _ context: any FunctionContext) throws -> [[UInt8]] {
    var terms: [[UInt8]] = []
    for path in try paths(in: value) {
      try context.checkInterruptOccasionally()
      let labels = LabelPath(path).labels
      context.charge(work: 8 * labels.count)
      let hashes = hashes(of: labels)
      terms.append(term(.path, hash: hashes[labels.count]))
      terms += hashes.dropFirst().map { term(.ancestor, hash: $0) }
      terms += labels.flatMap(LabelPattern.words).map(term(word:))
      if path.bytes.contains(where: { $0 >= 0x80 }) { terms.append([Kind.otherCharacters.rawValue]) }
      try SQLLimits.checkMemory(64 * terms.count)
    }
    return terms
  }

  /// Returns the elements of an array, or else the value itself.
  private static func paths(in value: Datum) throws -> [Datum] {
    guard case .array(let array) = value else { return [value] }
    return try array.listWithoutNulls
  }

  // MARK: - Searches

  /// The symbol is one of `TermScheme.paths`. The operand is not null.
  func search(_ symbol: String, _ operand: Datum) throws -> Search? {
    guard symbol != "@" else { return try BooleanQuery<LabelPattern>(text: operand.bytes).search(for: search(for:)) }
    return Search.anyOf(
      try Self.paths(in: operand).map { (value: Datum) -> Search? in
        guard symbol != "~", symbol != "?" else { return search(for: try PathPattern(text: value.bytes)) }
        let labels = LabelPath(value).labels
        guard symbol == "@>" else { return search(startingWith: labels, isWhole: symbol == "=") }
        return .atLeast(1, of: Self.hashes(of: labels).map { find(Self.term(.path, hash: $0), false) })
      })
  }

  private func search(startingWith labels: [LabelPath.Label], isWhole: Bool) -> Search? {
    guard isWhole || !labels.isEmpty else { return nil }
    return find(Self.term(isWhole ? .path : .ancestor, hash: Self.hashes(of: labels)[labels.count]), false)
  }

  private func search(for pattern: PathPattern) -> Search? {
    let fixed = pattern.levels.prefix {
      !$0.isNegated && $0.lengths == 1...1 && $0.alternatives.count == 1 && $0.alternatives[0].isExact
    }
    let others = pattern.levels.dropFirst(fixed.count)
    var parts = [search(startingWith: fixed.map { $0.alternatives[0].label[...] }, isWhole: others.isEmpty)]
    for level in others where !level.isNegated && !level.alternatives.isEmpty && level.lengths.lowerBound > 0 {
      parts.append(Search.anyOf(level.alternatives.map(search(for:))))
    }
    return .every(parts.compactMap { $0 })
  }

  private func search(for pattern: LabelPattern) -> Search? {
    guard !pattern.ignoresCase || pattern.label.isPlainASCII else { return nil }
    let words = LabelPattern.words(of: pattern.label[...])
    let all = Search.every(
      words.indices.map {
        find(Self.term(word: words[$0]), pattern.isPrefix && (pattern.matchesWords || $0 == words.count - 1))
      })
    return pattern.ignoresCase ? Search.anyOf([all, find([Kind.otherCharacters.rawValue], false)]) : all
  }
}
