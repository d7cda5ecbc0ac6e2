import FSSQLTypes

/// A `json` or `jsonb` value as a document of text search.
package struct SearchedJSON {
  /// The raw values are the names in the filter of `json_to_tsvector`.
  package enum Part: String, CaseIterable, Sendable { case string, numeric, boolean, key }

  private let root: JSONDocument

  package init(_ value: Datum, of type: SQLType, _ context: any TypeContext) throws {
    root = try JSONDocument(TextFormat.format(value, as: type, context))
  }

  /// The filter is a name or an array of names. Throws 22023.
  package static func parts(in filter: JSONB) throws -> [Part] {
    let names: [JSONB] = filter.withView { list in
      list.kind == .array ? (0..<list.count).map { JSONB(list[$0]) } : [filter]
    }
    let parts = try names.flatMap { (name: JSONB) -> [Part] in
      let text = String(utf8: name.string ?? []).asciiLowercased
      if let part = Part(rawValue: text) { return [part] }
      guard text != "all" else { return Part.allCases }
      throw SQLError(
        .invalidParameterValue, "wrong flag in flag array",
        hint: "Possible values are: \"string\", \"numeric\", \"boolean\", \"key\", and \"all\".")
    }
    return Part.allCases.filter(parts.contains)
  }

  /// Returns the texts in the order of the document.
  package func texts(of parts: [Part]) throws -> [[UInt8]] {
    var texts: [[UInt8]] = []
    func visit(_ node: JSONDocument) throws {
      try StackGuard.check()
      switch node.content {
      case .string(let text) where parts.contains(.string): texts.append(text)
      case .number where parts.contains(.numeric), .bool where parts.contains(.boolean): texts.append(Array(node.text))
      case .array(let elements): try elements.forEach(visit)
      case .object(let members):
        for member in members {
          if parts.contains(.key) { texts.append(member.key) }
          try visit(member.value)
        }
      default: break
      }
    }
    try visit(root)
    return texts
  }

  /// Returns the JSON text with other strings as values, and without white space.
  package func replacingStrings(_ context: any TypeContext, _ replace: ([UInt8]) throws -> [UInt8]) throws -> [UInt8] {
    var out: [UInt8] = []
    func write(_ node: JSONDocument) throws {
      try StackGuard.check()
      switch node.content {
      case .string(let text): out += try JSONWriter.text(.bytes(replace(text)), of: .text, context)
      case .array(let elements):
        out.append("[")
        for (index, element) in elements.enumerated() {
          if index > 0 { out.append(",") }
          try write(element)
        }
        out.append("]")
      case .object(let members):
        out.append("{")
        for (index, member) in members.enumerated() {
          if index > 0 { out.append(",") }
          out += try JSONWriter.text(.bytes(member.key), of: .text, context)
          out.append(":")
          try write(member.value)
        }
        out.append("}")
      default: out += node.text
      }
      try SQLLimits.checkLength(out.count)
    }
    try write(root)
    return out
  }
}
