import FSSQLTypes

/// Reads hints. No text is an error: whatever is not understood becomes a notice.
///
///     hints  = { keyword "(" items ")" }
///     items  = { name | "(" items ")" }
///
/// As in pg_hint_plan, keywords ignore case and names do not, and the last of two conflicting hints wins.
package struct PlanHintParser {
  private enum Item {
    case name(String)
    case group([Item])
  }

  private struct Rejection: Error {
    let reason: String
    init(_ reason: String) { self.reason = reason }
  }

  private var rest: ArraySlice<UInt8>

  package static let textBytesMax = 8 << 10
  private static let hintsMax = 100
  /// Also limits the depth of parentheses.
  private static let aliasesMax = 64
  private static let shownBytesMax = 200

  /// The hints that choose a method, in lower case. Each also has a form that begins with `no`. Never iterated.
  private static let scanMethods: [String: ScanMethod] = [
    "seqscan": .sequential, "tidscan": .tid, "indexscan": .index, "indexonlyscan": .indexOnly, "bitmapscan": .bitmap,
  ]
  private static let joinMethods: [String: JoinRule.Method] = [
    "nestloop": .nestedLoop, "hashjoin": .hash, "mergejoin": .merge,
  ]

  /// `text` is valid UTF-8, without the marks of a comment.
  package static func parse(_ text: ArraySlice<UInt8>) -> PlanHints {
    var hints = PlanHints()
    guard text.count <= textBytesMax else {
      hints.notices = ["the hints were not followed: they are longer than \(textBytesMax) bytes"]
      return hints
    }
    var parser = PlanHintParser(rest: text)
    var count = 0
    while parser.skipSpace() {
      let start = parser.rest
      count += 1
      guard count <= hintsMax, let keyword = parser.name(), let items = parser.group(depth: 0) else {
        let reason = count > hintsMax ? "a statement can have \(hintsMax) hints" : "syntax error, expected Name(…)"
        hints.notices.append(PlanHints.notice(ignoring: "\"\(shown(start))\"", because: reason))
        break
      }
      let written = shown(start[..<parser.rest.startIndex])
      do {
        add(PlanHint(text: written, target: try target(of: keyword.asciiLowercased, items)), to: &hints)
      } catch {
        hints.notices.append(PlanHints.notice(ignoring: written, because: error.reason))
      }
    }
    return hints
  }

  private static func shown(_ text: ArraySlice<UInt8>) -> String {
    let words = text.split { $0.isSpace }.joined(separator: [UInt8(ascii: " ")])
    return String(utf8: Array(words).truncated(toBytes: shownBytesMax))
  }

  // MARK: - Tokens

  /// Returns whether any text remains.
  private mutating func skipSpace() -> Bool {
    rest = rest.drop { $0.isSpace }
    return !rest.isEmpty
  }

  private mutating func take(_ symbol: Unicode.Scalar) -> Bool {
    guard skipSpace(), rest.first == UInt8(ascii: symbol) else { return false }
    rest = rest.dropFirst()
    return true
  }

  /// Within quotes, a quote is doubled.
  private mutating func name() -> String? {
    guard take("\"") else {
      let word = rest.prefix { !$0.isSpace && !$0.is("(") && !$0.is(")") && !$0.is("\"") }
      rest = rest.dropFirst(word.count)
      return word.isEmpty ? nil : String(utf8: word)
    }
    var name: [UInt8] = []
    while let byte = rest.popFirst() {
      if byte.is("\"") {
        guard rest.first == byte else { return name.isEmpty ? nil : String(utf8: name) }
        rest = rest.dropFirst()
      }
      name.append(byte)
    }
    return nil
  }

  private mutating func group(depth: Int) -> [Item]? {
    guard depth <= Self.aliasesMax, take("(") else { return nil }
    var items: [Item] = []
    while !take(")") {
      let item = rest.first?.is("(") == true ? group(depth: depth + 1).map(Item.group) : name().map(Item.name)
      guard let item else { return nil }
      items.append(item)
    }
    return items
  }

  // MARK: - Kinds of hints

  private static func target(of keyword: String, _ items: [Item]) throws(Rejection) -> PlanHint.Target {
    if keyword == "leading" { return .joins(try order(items)) }
    let isNegated = keyword.hasPrefix("no")
    let positive = isNegated ? String(keyword.dropFirst(2)) : keyword
    if let method = joinMethods[positive] {
      guard isNegated || method != .merge else { throw Rejection("FileStore has no merge join") }
      return .joins([try rule(names(items), isNegated ? .avoids(method) : .uses(method))])
    }
    if keyword == "rows" {
      let names = try names(items)
      return .joins([try rule(names.dropLast(), correction(names.last ?? ""))])
    }
    guard keyword == "disableindex" || scanMethods[positive] != nil else {
      throw Rejection("FileStore has no hint of this kind")
    }
    let names = try names(items)
    guard let alias = names.first else { throw Rejection("it needs the alias of a table") }
    let indexes = Array(names.dropFirst())
    guard let method = scanMethods[positive] else {
      guard !indexes.isEmpty else { throw Rejection("it needs the name of an index") }
      return .scan(alias: alias, .disables(indexes: indexes))
    }
    guard indexes.isEmpty || !isNegated && method != .sequential && method != .tid else {
      throw Rejection("it takes only the alias of one table")
    }
    return .scan(alias: alias, isNegated ? .avoids(method) : .uses(method, indexes: indexes))
  }

  private static func names(_ items: [Item]) throws(Rejection) -> [String] {
    var names: [String] = []
    for item in items {
      guard case .name(let name) = item else { throw Rejection("it takes no further parentheses") }
      names.append(name.truncated(toBytes: 63))
    }
    return names
  }

  private static func rule(_ aliases: [String], _ kind: JoinRule.Kind) throws(Rejection) -> JoinRule {
    guard (2...aliasesMax).contains(aliases.count), distinct(aliases).count == aliases.count else {
      throw Rejection("it needs from 2 to \(aliasesMax) different aliases")
    }
    return JoinRule(aliases: aliases, kind: kind)
  }

  private static func correction(_ text: String) throws(Rejection) -> JoinRule.Kind {
    if let number = Double(text.dropFirst()), number.isFinite, number >= 0 {
      switch text.first {
      case "#": return .rows(factor: 0, addend: number)
      case "+": return .rows(factor: 1, addend: number)
      case "-": return .rows(factor: 1, addend: -number)
      case "*": return .rows(factor: number, addend: 0)
      default: break
      }
    }
    throw Rejection("it must end with a number after #, +, - or *")
  }

  /// Returns the joins of `Leading(a b c)` or of `Leading(((a b) c))`.
  private static func order(_ items: [Item]) throws(Rejection) -> [JoinRule] {
    var rules: [JoinRule] = []
    if items.count == 1, case .group = items[0] {
      _ = try aliases(in: items[0], addingPairsTo: &rules)
      return rules
    }
    let names = try names(items)
    for count in 1..<max(2, names.count) {
      rules.append(try rule(Array(names.prefix(count + 1)), .splits(outerCount: count, isDirected: false)))
    }
    return rules
  }

  private static func aliases(in item: Item, addingPairsTo rules: inout [JoinRule]) throws(Rejection) -> [String] {
    guard case .group(let sides) = item else { return try names([item]) }
    guard sides.count == 2 else { throw Rejection("each pair of parentheses needs an outer and an inner side") }
    let outer = try aliases(in: sides[0], addingPairsTo: &rules)
    let all = try outer + aliases(in: sides[1], addingPairsTo: &rules)
    rules.append(try rule(all, .splits(outerCount: outer.count, isDirected: true)))
    return all
  }

  // MARK: - Conflicts

  private static func add(_ hint: PlanHint, to hints: inout PlanHints) {
    if let position = hints.list.firstIndex(where: { conflict($0.target, hint.target) }) {
      let earlier = hints.list.remove(at: position)
      hints.notices.append(PlanHints.notice(ignoring: earlier.text, because: "it conflicts with \(hint.text)"))
    }
    hints.list.append(hint)
  }

  private static func distinct(_ aliases: [String]) -> Set<[UInt8]> { Set(aliases.map { Array($0.utf8) }) }

  private static func conflict(_ first: PlanHint.Target, _ second: PlanHint.Target) -> Bool {
    switch (first, second) {
    case (.scan(_, .disables), _), (_, .scan(_, .disables)): return false
    case (.scan(let alias, _), .scan(let other, _)): return alias === other
    case (.joins(let rules), .joins(let others)):
      switch (rules[0].kind, others[0].kind) {
      case (.splits, .splits): return true
      case (.rows, .rows), (.uses, .uses), (.uses, .avoids), (.avoids, .uses), (.avoids, .avoids):
        return distinct(rules[0].aliases) == distinct(others[0].aliases)
      default: return false
      }
    default: return false
    }
  }
}
