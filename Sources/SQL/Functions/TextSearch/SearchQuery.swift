import FSEncoding
import FSSQLTypes

/// A `tsquery` that has been prepared for many documents.
final class SearchQuery {
  let root: TSQuery
  /// One term for each distinct lexeme, in ascending order.
  let distinctTerms: [TSQuery.Term]
  private let terms: [TSQuery.Term]

  /// Up to this many terms, comparing each lexeme with all of them is cheaper than decoding it.
  private static var filteredTermsMax: Int { 8 }

  init(_ root: TSQuery) {
    self.root = root
    terms = root.terms
    var seen: Set<[UInt8]> = []
    distinctTerms = terms.filter { seen.insert($0.lexeme).inserted }.sorted { $0.lexeme.compare($1.lexeme) < 0 }
  }

  /// Decodes at least those entries of a `tsvector` that match a term.
  func relevantEntries(of vector: Datum) -> TSVector {
    guard terms.count <= Self.filteredTermsMax else { return TSVector(vector) }
    // One bit for each first byte, modulo 64, rules out most lexemes.
    let initials = terms.reduce(UInt64(0)) { $0 | ($1.lexeme.first.map { 1 &<< UInt64($0) } ?? .max) }
    return TSVector(vector) { lexeme in
      guard lexeme.isEmpty || initials & (1 &<< UInt64(lexeme[0])) != 0 else { return false }
      return terms.contains { $0.lexeme.withBytes { $0.count <= lexeme.count && lexeme.part(0, $0.count).equals($0) } }
    }
  }
}
