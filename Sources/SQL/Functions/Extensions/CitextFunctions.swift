import FSSQLTypes

// The functions and operators of `citext`, which are those of `text` with case ignored. `Datum.caseless` does the comparisons.

extension FunctionTable {
  /// Only a value of type `citext` selects these operators, so they need not wait for the extension.
  mutating func addCitextOperators() {
    for symbol in ["~", "!~", "~~", "!~~"] {
      for pattern in [SQLType.citext, .text] {
        let caseless = textFunction(symbol + "*", arity: 2)
        add("\(symbol) \(symbol)*", [.citext, pattern], .bool, caseless.traits, body: caseless.body)
      }
    }
  }

  private func textFunction(_ name: String, arity: Int) -> Function {
    guard let function = named(name).first(where: { $0.parameters == Array(repeating: .text, count: arity) }) else {
      preconditionFailure("the function exists for text")
    }
    return function
  }

  package static let citext: FunctionTable = {
    var table = FunctionTable()
    let pair: [SQLType] = [.citext, .citext]
    for name in ["match", "matches", "split_to_array", "split_to_table", "replace"] {
      let flags = name == "replace" ? 3 : 2
      table.adapt("regexp_" + name, pair + Array(repeating: .text, count: flags - 1), optional: 1) { values in
        // A later flag overrides an earlier one.
        Array(values[..<flags]) + [Datum.text("i" + (values.count > flags ? values[flags].string : ""))]
      }
    }
    table.adapt("strpos", pair) { $0.map { Datum.bytes($0.bytes.lowercasedText) } }
    table.adapt("replace", pair + [.citext], from: "regexp_replace", arity: 4) {
      [$0[0], literalPattern($0[1]), $0[2], .text("gi")]
    }
    table.adapt("translate", pair + [.text]) { values in
      let letters = values[1].bytes.scalars.flatMap { (scalar: Unicode.Scalar) -> [UInt8] in
        Letters.unicode.lowercased(Array(scalar.utf8)) + Letters.unicode.uppercased(Array(scalar.utf8))
      }
      return [values[0], .bytes(letters), .bytes([UInt8](scalars: values[2].bytes.scalars.flatMap { [$0, $0] }))]
    }
    let split = standard.textFunction("regexp_split_to_array", arity: 3)
    table.add("split_part", pair + [.int4], .text, split.traits) { call in
      guard case .scalar(let body) = split.body else { preconditionFailure("the function is scalar") }
      let parts = try body(call.with(texts: [call[0], literalPattern(call[1]), .text("i")])).array.elements
      return parts.indices.contains(call[2].index - 1) ? parts[call[2].index - 1] : .null
    }
    return table
  }()

  /// Adds a function that calls one for `text` with other arguments.
  private mutating func adapt(
    _ name: String, _ parameters: [SQLType], optional: Int = 0, from other: String? = nil, arity: Int? = nil,
    arguments: @escaping @Sendable ([Datum]) -> [Datum]
  ) {
    let original = Self.standard.textFunction(other ?? name, arity: arity ?? parameters.count)
    let body: Function.Body =
      switch original.body {
      case .scalar(let scalar): .scalar { try scalar($0.with(texts: arguments($0.values))) }
      case .rows(_, let rows): .rows(fields: []) { try rows($0.with(texts: arguments($0.values))) }
      default: preconditionFailure("the function is not an aggregate")
      }
    add(name, parameters, original.result, original.traits, optional: optional, body: body)
  }
}

private func literalPattern(_ text: Datum) -> Datum {
  .bytes(text.bytes.flatMap { (byte: UInt8) -> [UInt8] in byte.isPunctuation ? [UInt8(ascii: "\\"), byte] : [byte] })
}

extension Call {
  fileprivate func with(texts: [Datum]) -> Call {
    Call(
      values: texts.map { .bytes($0.bytes) }, types: texts.map { _ in .text }, resultType: resultType, context: context)
  }
}
