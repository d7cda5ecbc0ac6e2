/// A label with modifiers, as in `lquery` and `ltxtquery`.
package struct LabelPattern: QueryOperand {
  package let label: [UInt8]
  /// `%`: each word of `label` has to match some word of the other label. Underscores separate the words.
  package private(set) var matchesWords = false
  /// `@`.
  package private(set) var ignoresCase = false
  /// `*`.
  package private(set) var isPrefix = false

  package static var queryType: SQLType { .ltxtquery }
  package static func isSpace(_ byte: UInt8) -> Bool { byte.isSpace }

  package init(from scanner: inout TextScanner) throws { try self.init(from: &scanner, in: .ltxtquery) }

  init(from scanner: inout TextScanner, in type: SQLType) throws {
    label = Array(try LabelPath.takeLabel(from: &scanner, in: type))
    for modifier in scanner.take(while: "%@*".utf8.contains) {
      if modifier.is("%") { matchesWords = true }
      if modifier.is("@") { ignoresCase = true }
      if modifier.is("*") { isPrefix = true }
    }
  }

  package func appendText(to out: inout [UInt8]) {
    out += label
    if matchesWords { out.append("%") }
    if ignoresCase { out.append("@") }
    if isPrefix { out.append("*") }
  }

  /// Whether only `label` itself matches.
  package var isExact: Bool { !matchesWords && !ignoresCase && !isPrefix }

  package static func words(of label: LabelPath.Label) -> [LabelPath.Label] {
    label.split(separator: UInt8(ascii: "_"))
  }

  /// Calls `step` for each comparison of a word with a label, which takes a time that is linear in their lengths.
  package func matches(_ other: LabelPath.Label, _ letters: Letters, step: InterruptCheck) throws -> Bool {
    try step()
    let wanted: LabelPath.Label = ignoresCase ? letters.lowercased(label)[...] : label[...]
    let found: LabelPath.Label = ignoresCase ? letters.lowercased(Array(other))[...] : other
    func fits(_ found: LabelPath.Label, _ wanted: LabelPath.Label) -> Bool {
      isPrefix ? found.starts(with: wanted) : found == wanted
    }
    guard matchesWords else { return fits(found, wanted) }
    let available = Self.words(of: found)
    return try Self.words(of: wanted).allSatisfy { word in
      try step()
      return available.contains { fits($0, word) }
    }
  }
}

/// An `lquery` value: a pattern for whole paths. Its datum is its canonical text.
package struct PathPattern {
  /// What stands between two dots. It matches a run of labels.
  package struct Level {
    /// Empty for `*`, which matches any label.
    package fileprivate(set) var alternatives: [LabelPattern] = []
    package fileprivate(set) var isNegated = false
    /// The lengths that the run can have, if they are written in braces.
    fileprivate var quantifier: ClosedRange<Int>?

    package var lengths: ClosedRange<Int> { quantifier ?? (alternatives.isEmpty ? PathPattern.anyLength : 1...1) }
  }

  package private(set) var levels: [Level] = []

  private static let anyLength = 0...LabelPath.labelsMax
  /// An estimate of the memory for each byte of the text.
  private static let expansion = 64

  /// Throws 42601, 42622, 53200 or 54000.
  package init(text: [UInt8]) throws {
    try SQLLimits.checkMemory(Self.expansion * text.count)
    var scanner = TextScanner(text)
    repeat {
      var level = Level()
      if !scanner.take("*") {
        level.isNegated = scanner.take("!")
        repeat { level.alternatives.append(try LabelPattern(from: &scanner, in: .lquery)) } while scanner.take("|")
      }
      if scanner.take("{") { level.quantifier = try Self.takeQuantifier(from: &scanner) }
      levels.append(level)
    } while scanner.take(".")
    guard scanner.isAtEnd else { throw SQLError.syntax(of: .lquery, at: scanner) }
    try LabelPath.check(labelCount: levels.count)
  }

  /// Takes what follows an opening brace.
  private static func takeQuantifier(from scanner: inout TextScanner) throws -> ClosedRange<Int> {
    let lower = scanner.takeNumber()
    let upper: Int? = scanner.take(",") ? scanner.takeNumber() ?? LabelPath.labelsMax : lower
    try LabelPath.check(labelCount: max(lower ?? 0, upper ?? 0))
    guard let upper, lower ?? 0 <= upper, scanner.take("}") else { throw SQLError.syntax(of: .lquery, at: scanner) }
    return (lower ?? 0)...upper
  }

  package var text: [UInt8] {
    var out: [UInt8] = []
    for level in levels {
      if !out.isEmpty { out.append(".") }
      if level.isNegated { out.append("!") }
      if level.alternatives.isEmpty { out.append("*") }
      for (position, alternative) in level.alternatives.enumerated() {
        if position > 0 { out.append("|") }
        alternative.appendText(to: &out)
      }
      guard let lengths = level.quantifier, !level.alternatives.isEmpty || lengths != Self.anyLength else { continue }
      let lower = lengths.lowerBound == 0 ? "" : String(lengths.lowerBound)
      let upper = lengths.upperBound == LabelPath.labelsMax ? "" : String(lengths.upperBound)
      out.append(lengths.count == 1 ? "{\(lengths.lowerBound)}" : "{\(lower),\(upper)}")
    }
    return out
  }

  /// Compares each level with each label at most once, and calls `step` for each such pair. It never backtracks.
  ///
  /// The state is the list of *ends*: the numbers of labels that the levels so far can have consumed. A level leads from an end `s`
  /// to an end `e` if it accepts all labels in `s..<e`, and `e - s` is one of its lengths. One pass over the labels finds all new
  /// ends. It keeps the `starts` since the last label that the level has rejected, and drops those that are too far behind. The
  /// earliest remaining one then gives the longest run.
  package func matches(_ labels: [LabelPath.Label], _ letters: Letters, step: InterruptCheck) throws -> Bool {
    var ends = [0]
    for level in levels {
      guard let first = ends.first else { return false }
      let lengths = level.lengths
      var next: [Int] = []
      // The positions in `ends` of the starts.
      var starts = 0..<0
      for end in first...labels.count {
        try step()
        if starts.upperBound < ends.count, ends[starts.upperBound] == end {
          starts = starts.lowerBound..<starts.upperBound + 1
        }
        if let earliest = starts.first, end - ends[earliest] >= lengths.lowerBound { next.append(end) }
        if let earliest = starts.first, end - ends[earliest] == lengths.upperBound { starts.removeFirst() }
        guard !starts.isEmpty || starts.upperBound < ends.count else { break }
        guard !starts.isEmpty, end < labels.count, !level.alternatives.isEmpty else { continue }
        let isListed = try level.alternatives.contains { try $0.matches(labels[end], letters, step: step) }
        if isListed == level.isNegated { starts = starts.upperBound..<starts.upperBound }
      }
      ends = next
    }
    return ends.last == labels.count
  }
}
