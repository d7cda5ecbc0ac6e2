import FSSQLTypes

// The functions and operators of `tsvector` and `tsquery`. Those that need a configuration are in SQLSystemCatalog.

extension FunctionTable {
  mutating func addTextSearchFunctions() {
    add("@@ @@@", [.tsvector, .tsquery], .bool) {
      .bool(try QueryMatcher.matches(vector: $0[0], prepared: $0.context.searchQuery($0[1]), $0.context))
    }
    add("@@ @@@", [.tsquery, .tsvector], .bool) {
      .bool(try QueryMatcher.matches(vector: $0[1], prepared: $0.context.searchQuery($0[0]), $0.context))
    }
    let ranked: [SQLType] = [.tsvector, .tsquery, .int4]
    for parameters in [ranked, [SQLType.float4.builtInArray] + ranked] {
      add("ts_rank", parameters, .float4, optional: 1) { .float(Double(try Ranking($0)?.standard() ?? 0)) }
      add("ts_rank_cd", parameters, .float4, optional: 1) { .float(Double(try Ranking($0)?.coverDensity() ?? 0)) }
    }
    addVectorEditing()
    addVectorConversions()
    addQueryFunctions()
  }

  private mutating func addVectorEditing() {
    add("||", [.tsvector, .tsvector], .tsvector) { call in
      let left = TSVector(call[0]).entries
      let shift: Int = left.compactMap { $0.positions.last?.number }.max() ?? 0
      let right = TSVector(call[1]).entries.map { entry in
        TSVector.Entry(entry.lexeme, entry.positions.map { TSVector.Position($0.number + shift, weight: $0.weight) })
      }
      return try TSVector(merging: left + right).datum()
    }
    add("strip", [.tsvector], .tsvector) { call in try edit(call[0]) { _ in [] } }
    add("setweight", [.tsvector, .byte, .textArray], .tsvector, optional: 1) { call in
      let weight = try weight(call[1])
      let chosen: Set<Datum>? = call.optional(2).map { Set($0.array.elements) }
      return try edit(call[0]) { entry in
        guard chosen?.contains(.bytes(entry.lexeme)) ?? true else { return entry.positions }
        return entry.positions.map { TSVector.Position($0.number, weight: weight) }
      }
    }
    for type in [SQLType.text, .textArray] {
      add("ts_delete", [.tsvector, type], .tsvector) { call in
        let deleted: Set<Datum> = type == .text ? [call[1]] : Set(call[1].array.elements)
        return try edit(call[0]) { deleted.contains(.bytes($0.lexeme)) ? nil : $0.positions }
      }
    }
    add("ts_filter", [.tsvector, SQLType.byte.builtInArray], .tsvector) { call in
      let weights = Set(try call[1].array.elements.map { try weight($0) })
      return try edit(call[0]) { entry in
        let kept = entry.positions.filter { weights.contains($0.weight) }
        return kept.isEmpty ? nil : kept
      }
    }
  }

  private mutating func addVectorConversions() {
    add("length", [.tsvector], .int4) { .integer(TSVector.count(of: $0[0])) }
    add("tsvector_to_array", [.tsvector], .textArray) { call in
      .list(TSVector(call[0]).entries.map { Datum.bytes($0.lexeme) }, of: .text)
    }
    add("array_to_tsvector", [.textArray], .tsvector) { call in
      let entries = try call[0].array.elements.map { (lexeme: Datum) -> TSVector.Entry in
        guard !lexeme.isNull else { throw SQLError(.nullValueNotAllowed, "lexeme array may not contain nulls") }
        guard !lexeme.bytes.isEmpty else {
          throw SQLError(SQLState("2200F"), "lexeme array may not contain empty strings")
        }
        return TSVector.Entry(lexeme.bytes)
      }
      return try TSVector(merging: entries).datum()
    }
    let fields = [Field("lexeme", .text), Field("positions", SQLType.int2.builtInArray), Field("weights", .textArray)]
    addRows("unnest", [.tsvector], .record, fields: fields) { call in
      TSVector(call[0]).entries.map { (entry: TSVector.Entry) -> [Datum] in
        guard !entry.positions.isEmpty else { return [.bytes(entry.lexeme), .null, .null] }
        let numbers = entry.positions.map { Datum.integer($0.number) }
        let letters = entry.positions.map { Datum.bytes([TSVector.weightLetters[Int($0.weight)]]) }
        return [.bytes(entry.lexeme), .list(numbers, of: .int2), .list(letters, of: .text)]
      }
    }
  }

  private mutating func addQueryFunctions() {
    @Sendable func join(_ call: Call, _ kind: TSQuery.Kind) throws -> Datum {
      try TSQuery.datum(TSQuery.join(TSQuery.decode(call[0]), kind, TSQuery.decode(call[1])))
    }
    @Sendable func lexemes(_ query: Datum) throws -> Set<[UInt8]> {
      Set(try TSQuery.decode(query)?.terms.map(\.lexeme) ?? [])
    }
    let pair: [SQLType] = [.tsquery, .tsquery]
    add("&&", pair, .tsquery) { try join($0, .and) }
    add("||", pair, .tsquery) { try join($0, .or) }
    add("<-> tsquery_phrase", pair, .tsquery) { try join($0, .phrase(distance: 1)) }
    add("tsquery_phrase", pair + [.int4], .tsquery) { try join($0, .phrase(distance: $0[2].index)) }
    add("!!", [.tsquery], .tsquery) { call in try TSQuery.datum(TSQuery.decode(call[0]).map { try TSQuery(.not, [$0]) })
    }
    add("@>", pair, .bool) { .bool(try lexemes($0[0]).isSuperset(of: lexemes($0[1]))) }
    add("<@", pair, .bool) { .bool(try lexemes($0[0]).isSubset(of: lexemes($0[1]))) }
    add("numnode", [.tsquery], .int4) { .integer(try TSQuery.decode($0[0])?.nodeCount ?? 0) }
    add("querytree", [.tsquery], .text) { call in
      guard let query = try TSQuery.decode(call[0]) else { return .text("") }
      return try indexablePart(of: query).map { Datum.bytes(try $0.text()) } ?? .text("T")
    }
    add("ts_rewrite", pair + [.tsquery], .tsquery) {
      try QueryRewriter.rewrite($0[0], target: $0[1], substitute: $0[2], $0.context)
    }
  }
}

/// Gives each entry of a vector other positions, or removes it if they are nil.
private func edit(_ value: Datum, _ positions: (TSVector.Entry) -> [TSVector.Position]?) throws -> Datum {
  var vector = TSVector(value)
  vector.entries = vector.entries.compactMap { entry in positions(entry).map { TSVector.Entry(entry.lexeme, $0) } }
  return try vector.datum()
}

private func weight(_ letter: Datum) throws -> UInt8 {
  guard !letter.isNull else { throw SQLError(.nullValueNotAllowed, "weight array may not contain nulls") }
  guard let weight = letter.bytes.first.flatMap(TSVector.weight(of:)) else {
    throw SQLError(.invalidParameterValue, "unrecognized weight: \"\(letter.string)\"", hint: "Use A, B, C or D.")
  }
  return weight
}

/// Returns the query without its negations, or nil if a document without any of the terms may match.
private func indexablePart(of query: TSQuery) throws -> TSQuery? {
  try StackGuard.check()
  guard query.operands.count == 2 else { return query.kind == .not ? nil : query }
  let left = try indexablePart(of: query.operands[0])
  let right = try indexablePart(of: query.operands[1])
  return query.kind == .or && (left == nil || right == nil) ? nil : try TSQuery.join(left, query.kind, right)
}

extension SQLType {
  /// The array type of a built-in type that has one.
  package var builtInArray: SQLType {
    guard let array else { preconditionFailure("the type has an array type") }
    return array
  }
}
