import FSAdmin
import FSEncoding
import FSSchema

/// Recognizes the descriptor of a table that no schema change has touched since the row API created it. Such a table survives the
/// loss of its descriptor, because it is registered again (Docs/Decisions/0173).
///
/// Any member that is not listed here counts as a change. The owner is also in the access policy.
enum DerivedDescriptor {
  private static let tableMembers: Set = [
    "oid", "schema", "name", "owner", "columns", "lastColumn", "storage", "primaryKey", "revision", "typedStorage",
  ]
  private static let columnMembers: Set = ["id", "name", "type", "modifier", "isNotNull", "defaultValue"]

  /// A change within the listed members of a column requires a fence, so the caller must also check that there is no marker.
  static func matches(_ entry: [UInt8], of object: NamedObject) -> Bool {
    guard object.namedStorage == object.name, object.schema == NamedObject.publicSchema.oid else { return false }
    return entry.withBytes { json in
      guard let table = JSONPart(json)["table"], let key = table["primaryKey"], let columns = table["columns"] else {
        return false
      }
      let keyName = Array((key["name"]?.string ?? "").utf8)
      let suffix = Array("_pkey".utf8)
      return has(only: tableMembers, table) && columns.elements.allSatisfy { has(only: columnMembers, $0) }
        && !key.members.contains { $0.name == "hints" || $0.name.lowercased().hasSuffix("comment") }
        && keyName.suffix(suffix.count).elementsEqual(suffix)
        && object.name.text.utf8.starts(with: keyName.dropLast(suffix.count))
    }
  }

  private static func has(only names: Set<String>, _ object: JSONPart) -> Bool {
    object.members.allSatisfy { names.contains($0.name) || $0.value.text.elementsEqual("[]".utf8) }
  }
}
