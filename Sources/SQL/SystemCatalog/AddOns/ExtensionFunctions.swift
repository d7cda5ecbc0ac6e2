import FSSQLFunctions
import FSSQLSession
import FSSQLTypes

// The functions and operators of the extensions. Those that use the session are defined here.

extension FunctionTable {
  mutating func addExtensions() {
    extensions = [.trigrams: .trigrams, .citext: .citext, .uuid: .uuid, .unaccent: .unaccent, .pgcrypto: .pgcrypto]
    extensions[.hstore] = HStoreFunctions.members
    extensions[.ltree] = LtreeFunctions.members
    extensions[.intarray] = IntarrayFunctions.members
    extensions[.vector] = EmbeddingFunctions.members
    extensions[.cube] = CubeFunctions.members
    extensions[.earthdistance] = EarthDistanceFunctions.members
    extensions[.statementStatistics] = StatementStatisticsExtension.functions
  }

  private static var unaccent: FunctionTable {
    var table = FunctionTable()
    table.add("unaccent", [.text], .text, .stable) { .bytes(try SearchDictionary.withoutAccents($0[0].bytes)) }
    table.add("unaccent", [.regdictionary, .text], .text, .stable) { call in
      let lexemes = try call.lexemes(of: call[1].bytes, in: OID(call[0].int))
      return lexemes.isNull ? call[1] : lexemes.array.elements.first ?? call[1]
    }
    return table
  }

  private static var trigrams: FunctionTable {
    var table = FunctionTable()
    for measure in Trigrams.Measure.allCases {
      @Sendable func similarity(_ call: Call, first: Int) throws -> Float {
        let other = try Trigrams(call[1 - first].bytes, call.context)
        return try Trigrams(call[first].bytes, call.context).similarity(to: other, measure, call.context)
      }
      table.add(measure.rawValue, [.text, .text], .float4) { .float(Double(try similarity($0, first: 0))) }
      for (first, symbols) in measure.operators.enumerated() {
        table.add(symbols.distance, [.text, .text], .float4) {
          .float(Double(try Float(1) - similarity($0, first: first)))
        }
        table.add(symbols.test, [.text, .text], .bool, .stable) { call in
          .bool(try Double(similarity(call, first: first)) >= call.session.statement.similarityThreshold(measure))
        }
      }
    }
    @Sendable func limit(_ call: Call) throws -> Datum {
      .float(Double(Float(try call.session.statement.similarityThreshold(.whole))))
    }
    table.add("show_trgm", [.text], .textArray) { .list(try Trigrams($0[0].bytes, $0.context).shown, of: .text) }
    table.add("show_limit", [], .float4, .stable, limit)
    table.add("set_limit", [.float4], .float4, .volatile) { call in
      try call.session.set(Trigrams.Measure.whole.thresholdParameter, to: String(Float(call[0].float)), isLocal: false)
      return try limit(call)
    }
    return table
  }
}
