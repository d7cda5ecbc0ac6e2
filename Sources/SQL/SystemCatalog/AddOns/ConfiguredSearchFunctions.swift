import FSSQLCatalog
import FSSQLFunctions
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

// The functions of text search that use a configuration or a dictionary of the catalog.

extension FunctionTable {
  mutating func addConfiguredSearchFunctions() {
    add("get_current_ts_config", [], .regconfig, .stable) { .integer(try $0.defaultConfiguration()) }
    addConfigured("to_tsvector", [.text], .tsvector) { call, analyzer in try analyzer.vector(of: [call[0].bytes]) }
    for type in [SQLType.json, .jsonb] {
      for (name, parameters) in [("to_tsvector", [type]), (type.name + "_to_tsvector", [type, .jsonb])] {
        addConfigured(name, parameters, .tsvector) { call, analyzer in
          let parts: [SearchedJSON.Part] =
            try call.optional(1).map { try SearchedJSON.parts(in: $0.jsonb) } ?? [.string]
          return try analyzer.vector(of: SearchedJSON(call[0], of: type, call.context).texts(of: parts))
        }
      }
    }
    for syntax in QueryBuilder.Syntax.allCases {
      addConfigured(syntax.rawValue, [.text], .tsquery) { call, analyzer in
        let query = try QueryBuilder(analyzer).query(call[0].bytes, in: syntax)
        if query == nil {
          call.session.notices.add("text-search query contains only stop words or doesn't contain lexemes, ignored")
        }
        return try TSQuery.datum(query)
      }
    }
    for type in [SQLType.text, .tsquery] {
      add("@@", [.text, type], .bool, .stable) { call in
        let analyzer = try call.analyzer(call.defaultConfiguration())
        let query =
          try type == .text ? QueryBuilder(analyzer).query(call[1].bytes, in: .words) : TSQuery.decode(call[1])
        return .bool(try QueryMatcher.matches(vector: analyzer.vector(of: [call[0].bytes]), query, call.context))
      }
    }
    addHeadlines()
    addParserFunctions()
    addDictionaryFunctions()
  }

  /// Adds an immutable signature that starts with a configuration, and a stable one that uses the default configuration. The body
  /// sees only the other arguments.
  private mutating func addConfigured(
    _ name: String, _ parameters: [SQLType], _ result: SQLType, optional: Int = 0,
    _ body: @escaping @Sendable (Call, TextAnalyzer) throws -> Datum
  ) {
    add(name, parameters, result, .stable, optional: optional) { try body($0, $0.analyzer($0.defaultConfiguration())) }
    add(name, [.regconfig] + parameters, result, optional: optional) { call in
      var rest = call
      rest.values.removeFirst()
      return try body(rest, call.analyzer(OID(call[0].int)))
    }
  }

  private mutating func addHeadlines() {
    for type in [SQLType.text, .json, .jsonb] {
      addConfigured("ts_headline", [type, .tsquery, .text], type, optional: 1) { call, analyzer in
        let query = try TSQuery.decode(call[1])
        let options = try HeadlineOptions(call.optional(2)?.bytes ?? [], call.context)
        func headline(_ text: [UInt8]) throws -> [UInt8] { try Headline(text, query: query, options, analyzer).text() }
        guard type != .text else { return .bytes(try headline(call[0].bytes)) }
        let json = try SearchedJSON(call[0], of: type, call.context).replacingStrings(call.context, headline)
        return try TextFormat.parse(json, as: type, call.context)
      }
    }
  }

  private mutating func addParserFunctions() {
    let number = Field("tokid", .int4)
    let tokens = Function.Body.rows(fields: [number, Field("token", .text)]) { call in
      try call.checkParser()
      var tokenizer = try Tokenizer(call[1].bytes, call.context)
      return { try tokenizer.next().map { [Datum.integer($0.type.rawValue), Datum.bytes(Array($0.text))] } }
    }
    for parser in [SQLType.oid, .text] {
      add("ts_parse", [parser, .text], .record, body: tokens)
      addRows("ts_token_type", [parser], .record, fields: [number, Field("alias", .text), Field("description", .text)])
      { call in
        try call.checkParser()
        return TokenType.allCases.map {
          [Datum.integer($0.rawValue), Datum.text($0.alias), Datum.text($0.description)]
        }
      }
    }
  }

  private mutating func addDictionaryFunctions() {
    add("ts_lexize", [.regdictionary, .text], .textArray) { try $0.lexemes(of: $0[1].bytes, in: OID($0[0].int)) }
    let fields: [Field] = [
      Field("alias", .text), Field("description", .text), Field("token", .text),
      Field("dictionaries", SQLType.regdictionary.builtInArray), Field("dictionary", .regdictionary),
      Field("lexemes", .textArray),
    ]
    let debug = Function.Body.rows(fields: fields) { call in
      let oid = try call.values.count == 2 ? OID(call[0].int) : call.defaultConfiguration()
      let mappings = try TextSearchCache.find(.configuration, oid, call.session.statement).mappings ?? []
      var tokenizer = try Tokenizer(call[call.values.count - 1].bytes, call.context)
      return { () throws -> [Datum]? in
        guard let token = try tokenizer.next() else { return nil }
        let text = Array(token.text)
        let list = mappings[token.type.rawValue - 1]
        let results = try list.map { [Datum.integer($0), try call.lexemes(of: text, in: $0)] }
        let dictionaries = Datum.list(results.map { $0[0] }, of: .regdictionary)
        let row: [Datum] = [.text(token.type.alias), .text(token.type.description), .bytes(text), dictionaries]
        return row + (results.first { !$0[1].isNull } ?? [Datum.null, Datum.null])
      }
    }
    add("ts_debug", [.text], .record, .stable, body: debug)
    add("ts_debug", [.regconfig, .text], .record, .stable, body: debug)
  }
}

extension Call {
  fileprivate func defaultConfiguration() throws -> OID {
    let name = try Syntax.Name(text: session.settings.current.get("default_text_search_config").value)
    let builtIn =
      name.schema == SchemaDescriptor.system.name ? BuiltInAddOns.find(.configuration, named: name.name) : nil
    return try builtIn?.oid ?? session.names().addOn(.configuration, name).oid
  }

  fileprivate func analyzer(_ configuration: OID) throws -> TextAnalyzer {
    TextAnalyzer(try session.textSearch.configuration(configuration, session.statement), context)
  }

  /// Checks the first argument, which is the name or the OID of a parser.
  fileprivate func checkParser() throws {
    guard types[0] == .oid else { return try BuiltInAddOns.checkParser(Syntax.Name(text: self[0].string)) }
    guard self[0].int != BuiltInAddOns.parser else { return }
    throw SQLError(.undefinedObject, "text search parser with OID \(self[0].int) does not exist")
  }

  /// Returns an array, which is empty for a stop word, or null if the dictionary does not know the token.
  func lexemes(of token: [UInt8], in dictionary: OID) throws -> Datum {
    switch try session.textSearch.dictionary(dictionary, session.statement).lexize(token, letters: context.letters) {
    case .lexeme(let text), .filtered(let text): .list([.bytes(text)], of: .text)
    case .stopWord: .list([], of: .text)
    case .unrecognized: .null
    }
  }
}
