// LIKE, SIMILAR TO and regular expressions.

extension FunctionTable {
  mutating func addPatternFunctions() {
    for type in [SQLType.text, .bpchar, .name] { addMatching(type) }
    add("~~", [.bytea, .bytea], .bool) { .bool(try Like.matches($0[0].bytes, $0[1].bytes, isText: false, $0.session)) }
    add("!~~", [.bytea, .bytea], .bool) {
      .bool(try !Like.matches($0[0].bytes, $0[1].bytes, isText: false, $0.session))
    }
    add("like_escape", [.text, .text], .text) { .bytes(try Like.usingBackslash($0[0].bytes, escape: $0[1].bytes)) }
    add("similar_to_escape", [.text, .text], .text, optional: 1) {
      try .checked(RegularExpression.translate(similarTo: $0[0].bytes, escape: $0.optional(1)?.bytes ?? [0x5C]))
    }
    addRegularExpressionFunctions()
  }

  private mutating func addMatching(_ type: SQLType) {
    for (prefix, wanted) in [("", true), ("!", false)] {
      add(prefix + "~~", [type, .text], .bool) {
        .bool(try Like.matches($0[0].bytes, $0[1].bytes, isText: true, $0.session) == wanted)
      }
      add(prefix + "~~*", [type, .text], .bool) {
        .bool(
          try Like.matches($0[0].bytes.lowercasedText, $0[1].bytes.lowercasedText, isText: true, $0.session) == wanted)
      }
      for (suffix, flags) in [("", ""), ("*", "i")] {
        add(prefix + "~" + suffix, [type, .text], .bool) { call in
          let pattern = try call.session.regularExpression(call[1].bytes, flags: flags)
          return .bool(try (pattern.match(call[0].bytes, from: 0) != nil) == wanted)
        }
      }
    }
  }

  private mutating func addRegularExpressionFunctions() {
    /// Returns the first match, or all of them if the flags contain `g` or `findsAll` is set.
    @Sendable func matches(_ call: Call, flags position: Int, allowsAll: Bool = false, findsAll: Bool = false) throws
      -> [RegularExpression.Match]
    {
      let flags = call.optional(position)?.string ?? ""
      guard allowsAll || !flags.contains("g") else {
        throw SQLError.invalidParameter("this function does not support the \"global\" option")
      }
      let pattern = try call.session.regularExpression(call[1].bytes, flags: flags)
      guard findsAll || flags.contains("g") else { return try pattern.match(call[0].bytes, from: 0).map { [$0] } ?? [] }
      return try pattern.matches(call[0].bytes, step: call.session.checkInterrupt)
    }
    @Sendable func groups(_ match: RegularExpression.Match, _ call: Call) throws -> [Datum] {
      let ranges = match.groups.isEmpty ? [match.range] : match.groups
      try SQLLimits.checkLength(ranges.reduce(0) { $0 + ($1?.count ?? 0) })
      return ranges.map { $0.map { .bytes(Array(call[0].bytes[$0])) } ?? .null }
    }
    @Sendable func split(_ call: Call) throws -> [Datum] {
      var (parts, start) = ([Datum](), 0)
      let text = call[0].bytes
      for match in try matches(call, flags: 2, findsAll: true)
      where match.range.lowerBound < text.count && match.range.upperBound > start {
        parts.append(.bytes(Array(text[start..<match.range.lowerBound])))
        start = match.range.upperBound
      }
      return parts + [.bytes(Array(text[start...]))]
    }
    let three: [SQLType] = [.text, .text, .text]
    add("substring", [.text, .text], .text) { call in
      try matches(call, flags: 2).first.map { try groups($0, call)[0] } ?? .null
    }
    add("regexp_like", three, .bool, optional: 1) { .bool(try !matches($0, flags: 2).isEmpty) }
    add("regexp_count", [.text, .text], .int4) { .integer(try matches($0, flags: 2, findsAll: true).count) }
    add("regexp_substr", [.text, .text], .text) { call in
      try matches(call, flags: 2).first.map { .bytes(Array(call[0].bytes[$0.range])) } ?? .null
    }
    add("regexp_match", three, .textArray, optional: 1) { call in
      try matches(call, flags: 2).first.map { .list(try groups($0, call), of: .text) } ?? .null
    }
    let allMatches = Function.Body.rows(fields: []) { call in
      var found = try matches(call, flags: 2, allowsAll: true).makeIterator()
      return { try found.next().map { [.list(try groups($0, call), of: .text)] } }
    }
    add("regexp_matches", three, .textArray, optional: 1, body: allMatches)
    add("regexp_split_to_array", three, .textArray, optional: 1) { .list(try split($0), of: .text) }
    addRows("regexp_split_to_table", three, .text, optional: 1) { try split($0).map { [$0] } }
    add("regexp_replace", three + [.text], .text, optional: 1) { call in
      var (out, start) = ([UInt8](), 0)
      for match in try matches(call, flags: 3, allowsAll: true) {
        out += call[0].bytes[start..<match.range.lowerBound]
        try match.expand(call[2].bytes, in: call[0].bytes, to: &out)
        start = match.range.upperBound
      }
      return try .checked(out + call[0].bytes[start...])
    }
  }
}

enum Like {
  /// Matches a pattern whose escape character is the backslash. Only the last `%` is ever retried, so the time is at most
  /// the product of the lengths.
  static func matches(_ text: [UInt8], _ pattern: [UInt8], isText: Bool, _ session: SessionState) throws -> Bool {
    func following(_ offset: Int) -> Int { isText ? text.offset(ofCharacter: 1, from: offset) : offset + 1 }
    var (t, p) = (0, 0)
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
        if t - last.text > 64 { try session.checkInterrupt() }
        (t, p) = (following(last.text), last.pattern)
        retry = (t, p)
      }
    }
    return pattern[p...].allSatisfy { $0.is("%") }
  }

  static func escapeCharacter(_ escape: [UInt8]) throws -> Unicode.Scalar? {
    guard escape.characterCount <= 1 else {
      throw SQLError(
        .invalidEscapeSequence, "invalid escape string", hint: "Escape string must be empty or one character.")
    }
    return escape.scalars.first
  }

  /// Rewrites a pattern that has an ESCAPE clause.
  static func usingBackslash(_ pattern: [UInt8], escape: [UInt8]) throws -> [UInt8] {
    let escape = try escapeCharacter(escape)
    var (out, isEscaped) = ([Unicode.Scalar](), false)
    for scalar in pattern.scalars {
      let escapes = scalar == escape && !isEscaped
      out += escapes ? ["\\"] : scalar == "\\" && !isEscaped ? ["\\", "\\"] : [scalar]
      isEscaped = escapes
    }
    return [UInt8](scalars: out)
  }
}
