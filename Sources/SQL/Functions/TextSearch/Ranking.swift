import FSSQLTypes
import Glibc

/// `ts_rank` and `ts_rank_cd` (PostgreSQL's manual, section 12.3.3). Intermediate results have the precision that gives the same
/// ranks as PostgreSQL.
struct Ranking {
  /// The bits of the argument `normalization`. Each names a divisor of the rank.
  private enum Divisor: Int64, CaseIterable {
    case logarithmOfLength = 1
    case length = 2
    case distanceOfCovers = 4
    case lexemes = 8
    case logarithmOfLexemes = 16
    case rankPlusOne = 32
  }

  /// It may lack the entries that match no term, unless a divisor counts them.
  private let document: TSVector
  private let query: TSQuery
  private let distinctTerms: [TSQuery.Term]
  private let divisors: [Divisor]
  private let context: any FunctionContext
  /// From D to A.
  private var weights: [Float] = [0.1, 0.2, 0.4, 1]

  /// The arguments are `[weights,] vector, query [, normalization]`. Returns nil if the vector or the query is empty.
  init?(_ call: Call) throws {
    let first = call.types[0] == .tsvector ? 0 : 1
    if first == 1 {
      let given = call[0].array.elements
      guard given.count >= 4, call[0].array.inner.isEmpty else {
        throw SQLError(.arraySubscriptError, "array of weight must have one dimension and four elements")
      }
      guard !given.contains(where: \.isNull) else {
        throw SQLError(.nullValueNotAllowed, "array of weight must not contain nulls")
      }
      for index in 0..<4 where given[index].float >= 0 { weights[index] = Float(given[index].float) }
      guard weights.allSatisfy({ $0 <= 1 }) else { throw SQLError(.invalidParameterValue, "weight out of range") }
    }
    guard let prepared = try call.context.searchQuery(call[first + 1]), TSVector.count(of: call[first]) > 0 else {
      return nil
    }
    query = prepared.root
    distinctTerms = prepared.distinctTerms
    let bits = call.optional(first + 2)?.int ?? 0
    divisors = bits == 0 ? [] : Divisor.allCases.filter { bits & $0.rawValue != 0 }
    let needsLength = divisors.contains { $0 != .rankPlusOne && $0 != .distanceOfCovers }
    document = needsLength ? TSVector(call[first]) : prepared.relevantEntries(of: call[first])
    context = call.context
  }

  private var length: Double { Double(document.entries.reduce(0) { $0 + max(1, $1.positions.count) }) }

  private func value(of divisor: Divisor, rank: Double) -> Double {
    switch divisor {
    case .logarithmOfLength: log2(length + 1)
    case .length: length
    case .distanceOfCovers: 1
    case .lexemes: Double(document.entries.count)
    case .logarithmOfLexemes: log2(Double(document.entries.count + 1))
    case .rankPlusOne: rank + 1
    }
  }

  // MARK: - ts_rank

  func standard() throws -> Float {
    let terms = distinctTerms
    let needsAll = terms.count > 1 && query.kind != .or && query.kind != .not
    var rank = try needsAll ? proximity(of: terms) : frequency(of: terms)
    for divisor in divisors {
      rank = divisor == .rankPlusOne ? rank / (rank + 1) : Float(Double(rank) / value(of: divisor, rank: Double(rank)))
    }
    return rank
  }

  /// The mean over the terms. The nth occurrence of a lexeme counts 1/n² of its weight, except that the heaviest counts fully.
  private func frequency(of terms: [TSQuery.Term]) throws -> Float {
    let sumOfInverseSquares = 1.64493406685
    var total: Float = 0
    for entry in terms.lazy.flatMap(document.entries(for:)) {
      try context.checkInterruptOccasionally()
      let full: [Float] = entry.positions.isEmpty ? [weights[0]] : entry.positions.map { weights[Int($0.weight)] }
      let damped: [Float] = zip(full, 1...).map { (weight: Float, number: Int) in weight / Float(number * number) }
      let heaviest = full.firstIndex(of: full.max() ?? 0) ?? 0
      let sum: Float = damped.reduce(0, +)
      let score: Float = full[heaviest] + sum - damped[heaviest]
      total = Float(Double(total) + Double(score) / sumOfInverseSquares)
    }
    return total / Float(terms.count)
  }

  /// Each pair of occurrences of two terms is independent evidence, whose probability falls with their distance.
  private func proximity(of terms: [TSQuery.Term]) throws -> Float {
    var rank: Float?
    var earlier: [TSVector.Entry] = []
    for term in terms {
      let entries = document.entries(for: term)
      for entry in entries {
        for other in earlier {
          try context.checkInterrupt()
          for evidence in evidence(entry.positions, other.positions) {
            let doubt: Double = 1 - Double(evidence)
            rank = rank.map { (old: Float) -> Float in Float(1 - (1 - Double(old)) * doubt) } ?? evidence
          }
        }
      }
      earlier += entries.suffix(1)
    }
    return rank ?? 1e-20
  }

  private func evidence(_ first: [TSVector.Position], _ second: [TSVector.Position]) -> [Float] {
    let unknown = [TSVector.Position(TSVector.positionMax)]
    var found: [Float] = []
    for a in first.isEmpty ? unknown : first {
      for b in second.isEmpty ? unknown : second where a.number != b.number || first.isEmpty || second.isEmpty {
        let distance = Double(abs(a.number - b.number))
        let decay: Double = 0.05 * exp(distance / 1.5 - 2)
        let closeness: Float = distance == 0 || distance > 100 ? 1e-30 : Float(1 / (1.005 + decay))
        found.append((weights[Int(a.weight)] * weights[Int(b.weight)] * closeness).squareRoot())
      }
    }
    return found
  }

  // MARK: - ts_rank_cd

  /// Cover density (Clarke, Cormack and Tudhope, 2000). A cover is a shortest part of the document that matches. Each scores the
  /// harmonic mean of its weights, divided by one more than the number of other words in it.
  func coverDensity() throws -> Float {
    let (occurrences, inverseWeights) = try occurrences()
    var rank = 0.0
    var centers: [Double] = []
    var start = 0
    while let cover = try cover(in: occurrences[start...]) {
      let first = occurrences[cover.lowerBound].position
      let last = occurrences[cover.upperBound].position
      let others = last - first + 1 - cover.count
      let mean: Double = Double(cover.count) / inverseWeights[cover].reduce(0, +)
      let noise: Int = others < 0 ? (cover.count - 1) / 2 : others
      rank += mean / Double(noise + 1)
      centers.append(Double(first + last) / 2)
      start = cover.lowerBound + 1
    }
    var closeness = 0.0
    for (a, b) in zip(centers, centers.dropFirst()) where b > a { closeness += 1 / (b - a) }
    for divisor in divisors {
      switch divisor {
      case .logarithmOfLength: rank /= log(length + 1)
      case .distanceOfCovers where closeness > 0: rank /= Double(centers.count) / closeness
      default: rank /= value(of: divisor, rank: rank)
      }
    }
    return Float(rank)
  }

  private func occurrences() throws -> ([Occurrence], inverseWeights: [Double]) {
    var found: [(key: (position: Int, weight: UInt8, entry: Int), term: TSQuery.Term)] = []
    var seen: Set<TSQuery.Term> = []
    for term in query.terms where seen.insert(term).inserted {
      for entry in document.entries(for: term).indices {
        for position in document.entries[entry].positions where term.accepts(weight: position.weight) {
          found.append(((position.number, position.weight, entry), term))
        }
      }
      try SQLLimits.checkArrayLength(found.count)
    }
    found.sort { $0.key < $1.key }
    var occurrences: [Occurrence] = []
    var inverseWeights: [Double] = []
    for (index, item) in found.enumerated() {
      if index == 0 || found[index - 1].key != item.key {
        occurrences.append(Occurrence(position: item.key.position, terms: []))
        inverseWeights.append(1 / Double(weights[Int(item.key.weight)]))
      }
      occurrences[occurrences.count - 1].terms.append(item.term)
    }
    return (occurrences, inverseWeights)
  }

  /// Finds the earliest end of a match, and then its latest start.
  private func cover(in rest: ArraySlice<Occurrence>) throws -> ClosedRange<Int>? {
    func matches(_ part: ArraySlice<Occurrence>) throws -> Bool { try QueryMatcher(part, context).matches(query) }
    guard let end = try rest.indices.first(where: { try matches(rest[...$0]) }) else { return nil }
    return try rest[...end].indices.last { try matches(rest[$0...end]) }.map { $0...end }
  }
}
