import FSSQLTypes

/// `ts_headline`: an excerpt of a document in which the terms of a query are marked (PostgreSQL's manual, section 12.3.4).
///
/// A *hit* is a token that has one of the terms. A *cover* is the shortest run of tokens that starts at a given hit and matches the
/// query. Excerpts are covers that have been cut or extended to the wanted number of words. All ranges are ranges of tokens.
package struct Headline {
  private typealias Span = ClosedRange<Int>

  private let query: TSQuery?
  private let options: HeadlineOptions
  private let context: any FunctionContext
  private var tokens: [Tokenizer.Token] = []
  /// The tokens that are hits, and their terms.
  private var hits: [Int] = []
  private var occurrences: [Occurrence] = []
  /// The numbers of words and of hits before each token, and before the end.
  private var wordsBefore = [0]
  private var hitsBefore = [0]

  package init(_ text: [UInt8], query: TSQuery?, _ options: HeadlineOptions, _ analyzer: TextAnalyzer) throws {
    self.query = query
    self.options = options
    context = analyzer.context
    var seen: Set<TSQuery.Term> = []
    let terms = (query?.terms ?? []).filter { seen.insert($0).inserted }
    var words = 0
    var bytes = 0
    try analyzer.analyze(text) { token, lexeme, position in
      var found: [TSQuery.Term] = []
      if let lexeme { for term in terms where term.matches(lexeme) { found.append(term) } }
      if !found.isEmpty {
        hits.append(tokens.count)
        occurrences.append(Occurrence(position: position, terms: found))
      }
      if token.type != .blank, token.type != .tag, !token.type.hasParts { words += 1 }
      tokens.append(token)
      wordsBefore.append(words)
      hitsBefore.append(hits.count)
      bytes += 64 * (1 + found.count)
      try SQLLimits.checkMemory(bytes)
    }
  }

  package func text() throws -> [UInt8] {
    guard !tokens.isEmpty else { return [] }
    var spans = try options.fragmentsMax != 0 ? fragments() : options.highlightsAll ? [0...last] : bestExcerpt()
    if spans.isEmpty { spans = [0...end(from: 0, words: options.wordsMin)] }
    var out: [UInt8] = []
    var next: Int?
    for span in spans {
      if let next, next < span.lowerBound { out += options.delimiter }
      for index in span where !tokens[index].type.hasParts {
        if isHit(index) { out += options.start }
        out += tokens[index].type == .tag && !options.highlightsAll ? [0x20] : tokens[index].text
        if isHit(index) { out += options.stop }
        try SQLLimits.checkLength(out.count)
      }
      next = span.upperBound + 1
    }
    return out
  }

  private var last: Int { tokens.count - 1 }
  private func words(in span: Span) -> Int { wordsBefore[span.upperBound + 1] - wordsBefore[span.lowerBound] }
  private func hitCount(in span: Span) -> Int { hitsBefore[span.upperBound + 1] - hitsBefore[span.lowerBound] }
  private func isHit(_ index: Int) -> Bool { hitCount(in: index...index) > 0 }

  /// Returns the token with which a span reaches this many words, or else the last token.
  private func end(from start: Int, words count: Int) -> Int {
    (start...last).first { words(in: start...$0) >= count } ?? last
  }

  /// Whether an excerpt reads well if it starts or ends with this token.
  private func isGoodEdge(_ index: Int) -> Bool {
    guard !isHit(index) else { return true }
    switch tokens[index].type {
    case .scientific, .version, .decimal, .signed, .unsigned, .protocolHead, .entity: return false
    default: return words(in: index...index) > 0 && tokens[index].text.count > options.shortWordBytes
    }
  }

  /// Ignores covers that are much longer than the headline.
  private func covers() throws -> [Span] {
    guard let query else { return [] }
    let tokensMax = max(10 * min(options.wordsMax, tokens.count), 100) * max(options.fragmentsMax, 1)
    return try hits.indices.compactMap { (first: Int) -> Span? in
      let candidates = (first..<hits.count).lazy.prefix { hits[$0] - hits[first] < tokensMax }
      let end = try candidates.first { try QueryMatcher(occurrences[first...$0], context).matches(query) }
      return end.map { hits[first]...hits[$0] }
    }
  }

  // MARK: - One excerpt

  /// Prefers a whole cover, then more hits, then a good end, and then an earlier start.
  private func bestExcerpt() throws -> [Span] {
    var best: [Span] = []
    var bestScore = (-1, 0, 0)
    for cover in try covers() {
      try context.checkInterruptOccasionally()
      let span = excerpt(around: cover)
      let score = (span.contains(cover.upperBound) ? 1 : 0, hitCount(in: span), isGoodEdge(span.upperBound) ? 1 : 0)
      guard score > bestScore else { continue }
      best = [span]
      bestScore = score
    }
    return best
  }

  private func excerpt(around cover: Span) -> Span {
    let start = cover.lowerBound
    let limit = end(from: start, words: options.wordsMax)
    guard words(in: cover) < options.wordsMax else {
      return start...((start...limit).last { isGoodEdge($0) || words(in: start...$0) <= options.wordsMin } ?? start)
    }
    let end = (cover.upperBound...limit).first { isGoodEdge($0) && words(in: start...$0) >= options.wordsMin } ?? limit
    guard words(in: start...end) < options.wordsMin else { return start...end }
    // The document has ended, so the excerpt grows backwards.
    let earlier = (0..<start).last { words(in: $0...end) >= (isGoodEdge($0) ? options.wordsMin : options.wordsMax) }
    return (earlier ?? 0)...end
  }

  // MARK: - Fragments

  /// Prefers more hits, and then fewer words. The result is in the order of the document, without overlaps.
  private func fragments() throws -> [Span] {
    var candidates: [Span] = []
    for cover in try covers() {
      try context.checkInterruptOccasionally()
      candidates += pieces(of: cover)
      try SQLLimits.checkArrayLength(candidates.count)
    }
    candidates.sort { (hitCount(in: $1), words(in: $0)) < (hitCount(in: $0), words(in: $1)) }
    var chosen: [Span] = []
    for candidate in candidates where chosen.count < options.fragmentsMax {
      try context.checkInterruptOccasionally()
      let place = chosen.firstIndex { $0.upperBound >= candidate.lowerBound } ?? chosen.count
      let upper = place < chosen.count ? chosen[place].lowerBound - 1 : last
      guard candidate.upperBound <= upper else { continue }
      let lower = place > 0 ? chosen[place - 1].upperBound + 1 : 0
      chosen.insert(stretched(candidate, within: lower...upper), at: place)
    }
    return chosen
  }

  /// Cuts a cover into pieces that are short enough, and that start and end with hits.
  private func pieces(of cover: Span) -> [Span] {
    var rest = hits[hitsBefore[cover.lowerBound]...hitsBefore[cover.upperBound]]
    var pieces: [Span] = []
    while let start = rest.popFirst() {
      let further = rest.prefix { words(in: start...$0) <= options.wordsMax }
      pieces.append(start...(further.last ?? start))
      rest.removeFirst(further.count)
    }
    return pieces
  }

  /// Adds up to half of the missing words before a fragment and the others after it, and trims poor edges.
  private func stretched(_ span: Span, within free: Span) -> Span {
    var start = span.lowerBound
    var end = span.upperBound
    let halfway = (words(in: span) + options.wordsMax) / 2
    while start > free.lowerBound, words(in: start...end) < halfway { start -= 1 }
    while !isGoodEdge(start) { start += 1 }
    while end < free.upperBound, words(in: start...end) < options.wordsMax { end += 1 }
    while !isGoodEdge(end) { end -= 1 }
    return start...end
  }
}
