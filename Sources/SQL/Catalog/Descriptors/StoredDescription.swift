import FSSQLTypes
import FSSchema
import FSTables

/// The description of typed storage within a descriptor. It is encoded as a string with the row API's JSON for it.
struct StoredDescription {
  let table: Table
}

extension StoredDescription: Codable {
  init(from decoder: any Decoder) throws {
    table = Table(try TableDescription.parse(Array(String(from: decoder).utf8)))
  }

  func encode(to encoder: any Encoder) throws {
    var json: [UInt8] = []
    table.description.appendJSON(to: &json)
    try String(utf8: json).encode(to: encoder)
  }
}

extension TableDescriptor {
  /// Returns the stored table with the rows, or with the entries of a secondary index. Returns nil if it has another format than the
  /// descriptor expects, which happens when the name of typed storage has been reused.
  package func storedTable(of index: IndexDescriptor? = nil, in directory: TableDirectory) -> Table? {
    guard let found = directory.table(named: index?.storage ?? storage) else { return nil }
    guard index?.storage == nil, let typedStorage else { return KeyValueTable.matches(found.description) ? found : nil }
    return found.layoutHash == typedStorage.layoutHash ? found : nil
  }
}
