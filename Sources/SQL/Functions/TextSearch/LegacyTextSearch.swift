import FSSQLTypes

/// `to_tsvector` and `plainto_tsquery` as release 1.0 computes them: a lexeme is a run of letters and digits, in lower case.
///
/// The indexes and constraints that release 1.0 has stored keep these functions (Docs/Decisions/0131).
package enum LegacyTextSearch {
  /// Returns the function that release 1.0 has with this signature, if it is one of the two.
  package static func version(of function: Function) -> Function? {
    functions.first { $0.name == function.name && $0.parameters == function.parameters }
  }

  private static let functions: [Function] = [
    Function("to_tsvector", [.regconfig, .text], .tsvector, [], .scalar(vector)),
    Function("plainto_tsquery", [.regconfig, .text], .tsquery, [], .scalar(query)),
  ]

  @Sendable private static func vector(_ call: Call) throws -> Datum {
    var builder = VectorBuilder(limit: .max)
    for (word, position) in zip(try words(call), 1...) { try builder.add(word, at: position) }
    return try builder.finish()
  }

  @Sendable private static func query(_ call: Call) throws -> Datum {
    var query: TSQuery?
    for word in try words(call) { query = try TSQuery.join(query, .and, TSQuery(TSQuery.Term(word))) }
    return try TSQuery.datum(query)
  }

  private static func words(_ call: Call) throws -> [[UInt8]] {
    guard call[0].int == OID.simpleConfiguration else {
      throw SQLError.unsupported(
        "a text search configuration other than simple in a definition of release 1.0",
        hint: "Create the definition again.")
    }
    let knowsOnlyASCII = call.context.letters == .ascii
    let runs = String(verbatim: call[1].bytes).unicodeScalars.split {
      ($0.isASCII || !knowsOnlyASCII) && !$0.isAlphanumeric
    }
    try SQLLimits.checkArrayLength(runs.count)
    return try runs.map { (run: Substring.UnicodeScalarView) -> [UInt8] in
      try call.context.checkInterruptOccasionally()
      return knowsOnlyASCII ? String(run).utf8.map(\.lowercased) : Array(String(run).lowercased().utf8)
    }.filter { $0.count <= TSVector.lexemeBytesMax }
  }
}
