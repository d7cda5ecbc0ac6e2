import FSAPI
import FSSQLPlanner
import FSSQLTypes

extension UntypedParameter {
  package func text(as type: SQLType) throws -> [UInt8]? {
    switch self {
    case .null: return nil
    case .text(let text): return text
    case .json(let text):
      guard type != .json, type != .jsonb else { return text }
      return try Self.text(of: JSONDocument(text), as: type)
    }
  }

  private static func text(of document: JSONDocument, as type: SQLType) throws -> [UInt8]? {
    try StackGuard.check()
    guard type != .json, type != .jsonb else { return Array(document.text) }
    var out: [UInt8] = []
    if let element = type.element, case .array(let items) = document.content {
      for item in items {
        if !out.isEmpty { out.append(",") }
        if case .array = item.content, element != .json, element != .jsonb, !element.isEmbedding, element.element == nil
        {
          out += try text(of: item, as: type) ?? []
        } else {
          try append(text(of: item, as: element), null: "NULL", to: &out)
        }
      }
      return [UInt8(ascii: "{")] + out + [UInt8(ascii: "}")]
    }
    if type == .hstore, case .object(let members) = document.content {
      return try HStore(pairs: members.reversed().map { (key: $0.key, value: $0.value.unquoted) }).text()
    }
    guard let fields = type.fields, case .object(let members) = document.content else {
      return document.unquoted.isNull ? nil : document.unquoted.bytes
    }
    for member in members where !fields.contains(where: { $0.name.utf8.elementsEqual(member.key) }) {
      throw SQLError(
        .invalidTextRepresentation, "type \(type.displayName) has no field \"\(String(utf8: member.key))\"")
    }
    for (position, field) in fields.enumerated() {
      if position > 0 { out.append(",") }
      guard let member = document[key: Array(field.name.utf8)], !member.unquoted.isNull else { continue }
      try append(text(of: member, as: field.type), null: "", to: &out)
    }
    return [UInt8(ascii: "(")] + out + [UInt8(ascii: ")")]
  }

  private static func append(_ item: [UInt8]?, null: String, to out: inout [UInt8]) throws {
    guard let item else { return out.append(null) }
    out.append("\"")
    for byte in item {
      if byte.is("\"") || byte.is("\\") { out.append("\\") }
      out.append(byte)
    }
    out.append("\"")
    try SQLLimits.checkLength(out.count)
  }
}
