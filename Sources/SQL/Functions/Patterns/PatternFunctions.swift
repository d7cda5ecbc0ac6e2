import FSSQLTypes

// LIKE, SIMILAR TO and regular expressions.

extension FunctionTable {
  mutating func addPatternFunctions() {
    for type in [SQLType.text, .bpchar, .name] { addMatching(type) }
    add("~~", [.bytea, .bytea], .bool) { .bool(try Like.matches($0[0].bytes, $0[1].bytes, isText: false, $0.context)) }
    add("!~~", [.bytea, .bytea], .bool) {
      .bool(try !Like.matches($0[0].bytes, $0[1].bytes, isText: false, $0.context))
    }
    add("like_escape", [.text, .text], .text) { .bytes(try Like.usingBackslash($0[0].bytes, escape: $0[1].bytes)) }
    add("like_escape", [.bytea, .bytea], .bytea) { call in
      guard call[1].bytes.count <= 1 else { throw Like.invalidEscape }
      return .bytes(Like.replacing(escape: call[1].bytes.first, in: call[0].bytes, with: UInt8(ascii: "\\")))
    }
    add("similar_to_escape", [.text, .text], .text, optional: 1) {
      try .checked(SimilarPattern($0[0].bytes, escape: $0.optional(1)?.bytes ?? [0x5C]).regularExpression)
    }
    add("substring", [.text, .text, .text], .text, .matchesPattern) {
      try SimilarPattern($0[1].bytes, escape: $0[2].bytes).substring(of: $0[0].bytes, $0.letters, $0.context).map(
        Datum.bytes)
        ?? .null
    }
    addRegularExpressionFunctions()
    addPositionalSearches()
    addReplacements()
  }

  private mutating func addMatching(_ type: SQLType) {
    for (prefix, wanted) in [("", true), ("!", false)] {
      add(prefix + "~~", [type, .text], .bool) {
        .bool(try Like.matches($0[0].bytes, $0[1].bytes, isText: true, $0.context) == wanted)
      }
      add(prefix + "~~*", [type, .text], .bool) { call in
        let text = call.letters.lowercased(call[0].bytes)
        let pattern = call.letters.lowercased(call[1].bytes)
        return .bool(try Like.matches(text, pattern, isText: true, call.context) == wanted)
      }
      for (suffix, flags) in [("", ""), ("*", "i")] {
        add(prefix + "~" + suffix, [type, .text], .bool, .matchesPattern) { call in
          let pattern = try call.context.regularExpressions.expression(
            call[1].bytes, flags: flags, call.letters, call.context)
          return .bool(try pattern.isFound(in: call[0].bytes, call.context) == wanted)
        }
      }
    }
  }

  private mutating func addRegularExpressionFunctions() {
    @Sendable func groups(_ match: PatternMatch, _ call: Call) throws -> [Datum] {
      let ranges = match.captures
      try SQLLimits.checkLength(ranges.reduce(0) { $0 + ($1?.count ?? 0) })
      return ranges.map { $0.map { .bytes(Array(call[0].bytes[$0])) } ?? .null }
    }
    @Sendable func split(_ call: Call) throws -> [Datum] {
      var parts = [Datum]()
      var start = 0
      let text = call[0].bytes
      for match in try call.matches(flags: 2, countMax: .max, withGroups: false)
      where match.range.lowerBound < text.count && match.range.upperBound > start {
        parts.append(.bytes(Array(text[start..<match.range.lowerBound])))
        start = match.range.upperBound
      }
      return parts + [.bytes(Array(text[start...]))]
    }
    let three: [SQLType] = [.text, .text, .text]
    add("substring", [.text, .text], .text, .matchesPattern) { call in
      try call.matches(flags: 2).first.map { try groups($0, call)[0] } ?? .null
    }
    add("regexp_like", three, .bool, .matchesPattern, optional: 1) {
      .bool(try $0.pattern(flags: 2).isFound(in: $0[0].bytes, $0.context))
    }
    add("regexp_match", three, .textArray, .matchesPattern, optional: 1) { call in
      try call.matches(flags: 2).first.map { .list(try groups($0, call), of: .text) } ?? .null
    }
    let allMatches = Function.Body.rows(fields: []) { call in
      var found = try call.matches(flags: 2, allowsGlobal: true, countMax: call.isGlobal(flags: 2) ? .max : 1)
        .makeIterator()
      return { try found.next().map { [.list(try groups($0, call), of: .text)] } }
    }
    add("regexp_matches", three, .textArray, .matchesPattern, optional: 1, body: allMatches)
    add("regexp_split_to_array", three, .textArray, .matchesPattern, optional: 1) { .list(try split($0), of: .text) }
    addRows("regexp_split_to_table", three, .text, .matchesPattern, optional: 1) { try split($0).map { [$0] } }
  }

  /// Adds the functions that take a start position and the number of a match.
  private mutating func addPositionalSearches() {
    /// Returns the range of a group in the numbered match. Group 0 is the whole match.
    @Sendable func find(_ call: Call, flags: Int) throws -> Range<Int>? {
      let number = try call.parameter("n", at: 3, atLeast: 1)
      let start = try call.parameter("start", at: 2, atLeast: 1)
      let group = try call.parameter("subexpr", at: flags + 1, atLeast: 0)
      let matches = try call.matches(flags: flags, start: start, countMax: number, withGroups: group > 0)
      guard matches.count == number, let match = matches.last else { return nil }
      return group == 0 ? match.range : match.captures.element(wrapping: group - 1) ?? nil
    }
    add("regexp_count", [.text, .text, .int4, .text], .int4, .matchesPattern, optional: 2) {
      let start = try $0.parameter("start", at: 2, atLeast: 1)
      return .integer(try $0.matches(flags: 3, start: start, countMax: .max, withGroups: false).count)
    }
    add("regexp_substr", [.text, .text, .int4, .int4, .text, .int4], .text, .matchesPattern, optional: 4) { call in
      try find(call, flags: 4).map { .bytes(Array(call[0].bytes[$0])) } ?? .null
    }
    add("regexp_instr", [.text, .text, .int4, .int4, .int4, .text, .int4], .int4, .matchesPattern, optional: 5) {
      call in
      let returnsEnd = try call.parameter("endoption", at: 4, atLeast: 0, atMost: 1) == 1
      guard let range = try find(call, flags: 5) else { return .int(0) }
      return .integer(call[0].bytes[..<(returnsEnd ? range.upperBound : range.lowerBound)].characterCount + 1)
    }
  }

  private mutating func addReplacements() {
    @Sendable func replace(_ matches: ArraySlice<PatternMatch>, _ call: Call) throws -> Datum {
      var out: [UInt8] = []
      var start = 0
      for match in matches {
        try call.context.checkInterruptOccasionally()
        out += call[0].bytes[start..<match.range.lowerBound]
        try match.expand(call[2].bytes, in: call[0].bytes, to: &out)
        start = match.range.upperBound
      }
      return try .checked(out + call[0].bytes[start...])
    }
    add("regexp_replace", [.text, .text, .text, .text], .text, .matchesPattern, optional: 1) {
      let countMax = $0.isGlobal(flags: 3) ? Int.max : 1
      return try replace(
        $0.matches(flags: 3, allowsGlobal: true, countMax: countMax, withGroups: $0.replacesGroups)[...], $0)
    }
    add("regexp_replace", [.text, .text, .text, .int4, .int4, .text], .text, .matchesPattern, optional: 2) { call in
      let start = try call.parameter("start", at: 3, atLeast: 1)
      // The number 0 stands for all matches.
      let number = try call.optional(4) == nil ? 1 : call.parameter("n", at: 4, atLeast: 0)
      let matches = try call.matches(
        flags: 5, allowsGlobal: true, start: start, countMax: number == 0 ? .max : number,
        withGroups: call.replacesGroups)
      return try replace(matches.dropFirst(max(number - 1, 0)), call)
    }
  }
}

extension Call {
  fileprivate func isGlobal(flags position: Int) -> Bool { optional(position)?.bytes.contains { $0.is("g") } ?? false }

  /// Whether the replacement in the third argument can refer to groups.
  fileprivate var replacesGroups: Bool { self[2].bytes.contains { $0.is("\\") } }

  /// Compiles the second argument.
  fileprivate func pattern(flags position: Int, allowsGlobal: Bool = false) throws -> any RegularExpression {
    guard allowsGlobal || !isGlobal(flags: position) else {
      throw SQLError.invalidParameter("this function does not support the \"global\" option")
    }
    return try context.regularExpressions.expression(
      self[1].bytes, flags: optional(position)?.string ?? "", letters, context)
  }

  /// Returns the matches of the second argument in the first. `start` counts characters from 1.
  fileprivate func matches(
    flags position: Int, allowsGlobal: Bool = false, start: Int = 1, countMax: Int = 1, withGroups: Bool = true
  ) throws -> [PatternMatch] {
    let pattern = try pattern(flags: position, allowsGlobal: allowsGlobal)
    let text = self[0].bytes
    guard start == 1 || start - 1 <= text.characterCount else { return [] }
    return try pattern.matches(
      in: text, from: text.offset(ofCharacter: start - 1), countMax: countMax, withGroups: withGroups, context)
  }

  /// Returns an integer argument, or its least value if it was omitted. Throws 22023 if it is out of range.
  fileprivate func parameter(_ name: String, at position: Int, atLeast least: Int, atMost most: Int = .max) throws
    -> Int
  {
    let value = optional(position)?.index ?? least
    guard (least...most).contains(value) else {
      throw SQLError.invalidParameter("invalid value for parameter \"\(name)\": \(value)")
    }
    return value
  }
}

enum Like {
  /// Matches a pattern whose escape character is the backslash. Only the last `%` is ever retried, so the time is at most
  /// the product of the lengths.
  static func matches(_ text: [UInt8], _ pattern: [UInt8], isText: Bool, _ context: any FunctionContext) throws -> Bool
  {
    func following(_ offset: Int) -> Int { isText ? text.offset(ofCharacter: 1, from: offset) : offset + 1 }
    var t = 0
    var p = 0
    var retry: (text: Int, pattern: Int)?
    while t < text.count {
      let isEscaped = p < pattern.count && pattern[p].is("\\")
      guard !isEscaped || p + 1 < pattern.count else {
        throw SQLError(.invalidEscapeSequence, "LIKE pattern must not end with escape character")
      }
      if p < pattern.count, pattern[p].is("%") {
        p += 1
        retry = (t, p)
      } else if p < pattern.count, pattern[p].is("_") {
        (t, p) = (following(t), p + 1)
      } else if p < pattern.count, pattern[isEscaped ? p + 1 : p] == text[t] {
        (t, p) = (t + 1, p + (isEscaped ? 2 : 1))
      } else {
        guard let last = retry else { return false }
        try context.checkInterruptOccasionally()
        (t, p) = (following(last.text), last.pattern)
        retry = (t, p)
      }
    }
    return pattern[p...].allSatisfy { $0.is("%") }
  }

  static let invalidEscape = SQLError(
    .invalidEscapeSequence, "invalid escape string", hint: "Escape string must be empty or one character.")

  static func escapeCharacter(_ escape: [UInt8]) throws -> Unicode.Scalar? {
    guard escape.characterCount <= 1 else { throw invalidEscape }
    return escape.scalars.first
  }

  /// Rewrites a pattern that has an ESCAPE clause.
  static func usingBackslash(_ pattern: [UInt8], escape: [UInt8]) throws -> [UInt8] {
    [UInt8](scalars: replacing(escape: try escapeCharacter(escape), in: pattern.scalars, with: "\\"))
  }

  static func replacing<Unit: Equatable>(escape: Unit?, in pattern: [Unit], with backslash: Unit) -> [Unit] {
    var out: [Unit] = []
    var isEscaped = false
    for unit in pattern {
      let escapes = unit == escape && !isEscaped
      out += escapes ? [backslash] : unit == backslash && !isEscaped ? [backslash, backslash] : [unit]
      isEscaped = escapes
    }
    return out
  }
}
