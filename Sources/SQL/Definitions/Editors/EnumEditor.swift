import FSSQLCatalog
import FSSQLSyntax
import FSSQLTypes

/// CREATE TYPE … AS ENUM, and ALTER TYPE for its labels.
struct EnumEditor {
  private let editor: SchemaEditor

  init(_ editor: SchemaEditor) { self.editor = editor }

  func create(_ name: Syntax.Name, labels: [String]) throws {
    let schema = try TypeEditor(editor).claim(name)
    // The second OID belongs to the array type.
    var type = EnumDescriptor(
      oid: try editor.allocateOID(count: 2, in: schema.oid), schema: schema.oid, name: name.name,
      owner: editor.identity.user)
    for label in labels { try insert(label, at: type.labels.count, into: &type) }
    try TypeEditor(editor).add(.enumeration(type), oid: type.oid)
  }

  func alter(_ name: Syntax.Name, _ change: Syntax.EnumChange) throws {
    guard case .enumeration(let current)? = try TypeEditor(editor).lock(name, kind: .type)?.kind else {
      throw SQLError(.wrongObjectType, "\(name.name) is not an enum")
    }
    var type = current.descriptor
    func position(of label: String) throws -> Int {
      guard let position = type.labels.firstIndex(where: { $0.name.utf8.elementsEqual(label.utf8) }) else {
        throw SQLError.invalidParameter("\"\(label)\" is not an existing enum label")
      }
      return position
    }
    switch change {
    case .add(let label, let neighbor, let isAfter, let ifNotExists):
      guard (try? position(of: label)) == nil else { return try editor.skip(Self.exists(label), if: ifNotExists) }
      try insert(label, at: neighbor.map { try position(of: $0) + (isAfter ? 1 : 0) } ?? type.labels.count, into: &type)
    case .rename(let old, let new):
      let position = try position(of: old)
      try check(new, in: type)
      for (query, user) in editor.names.catalog.queries(nearType: type.oid)
      where query.resolution == nil && query.text.contains(old) {
        throw SQLError.unsupported(
          "renaming an enum label that \(user) may use",
          hint: "It was created before cluster version 3. Drop it, and create it again afterwards.")
      }
      type.labels[position].name = new
    }
    try editor.save(.enumeration(type))
    _ = try TypeUsers(of: type.oid, editor).excludeWriters()
  }

  private static func exists(_ label: String) -> SQLError {
    SQLError(.duplicateObject, "enum label \"\(label)\" already exists")
  }

  private func check(_ label: String, in type: EnumDescriptor) throws {
    guard label.utf8.count <= 63 else {
      throw SQLError(.invalidName, "invalid enum label \"\(label)\"", detail: "Labels must be 63 bytes or less.")
    }
    guard !type.labels.contains(where: { $0.name.utf8.elementsEqual(label.utf8) }) else { throw Self.exists(label) }
  }

  private func insert(_ label: String, at position: Int, into type: inout EnumDescriptor) throws {
    try check(label, in: type)
    let before = type.labels[..<position].last.map { Int128($0.rank) }
    let after = type.labels[position...].first.map { Int128($0.rank) }
    let distance = Int128(EnumDescriptor.rankDistance)
    let lower: Int128 = before ?? (after ?? distance) - 2 * distance
    let upper: Int128 = after ?? lower + 2 * distance
    guard type.labels.count < EnumDescriptor.labelsMax, upper - lower > 1,
      let rank = Int64(exactly: lower + (upper - lower) / 2)
    else {
      throw SQLError(
        .programLimitExceeded, "enum \(type.name) has no space for another label at this position",
        hint: "Add the label at the end, or create a new type.")
    }
    type.labels.insert(EnumDescriptor.Label(name: label, rank: rank), at: position)
  }
}
