import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// One LIKE of CREATE TABLE. It provides columns before the table exists, and adds their other properties afterwards.
struct LikeClause {
  private let editor: SchemaEditor
  private let syntax: Syntax.Like
  private let source: TableDescriptor
  /// The positions of the source's columns among those that the statement lists.
  private let positions: Range<Int>

  /// `start` is the position of the clause's first column. Throws 42P01, 42809 or 42501.
  init(_ syntax: Syntax.Like, at start: Int, _ editor: SchemaEditor) throws {
    self.editor = editor
    self.syntax = syntax
    source = try Self.source(named: syntax.source, editor)
    positions = start..<start + source.columns.count
  }

  private static func source(named name: Syntax.Name, _ editor: SchemaEditor) throws -> TableDescriptor {
    func table(_ columns: [ColumnDescriptor]) -> TableDescriptor {
      TableDescriptor(oid: 0, schema: 0, name: name.name, owner: "", columns: columns, lastColumn: 0, storage: "")
    }
    if try editor.names.find(name) == nil, let type = try editor.names.findType(name), !type.isDomain,
      let fields = type.fields
    {
      try editor.requireUsage(of: [type])
      return table(
        fields.enumerated().map {
          ColumnDescriptor(id: UInt16($0 + 1), name: $1.name, type: $1.type, modifier: $1.modifier)
        })
    }
    let relation = try editor.names.relation(name)
    if case .system = relation { return table(relation.columns) }
    guard relation.asTable != nil else {
      throw SQLError(.wrongObjectType, "relation \"\(name.name)\" is invalid in LIKE clause", at: name.location)
    }
    try editor.require(.privilege(.select), to: relation)
    try editor.depend(on: [relation.identity.oid])
    guard let current = editor.names.catalog.relation(relation.identity.oid)?.asTable else {
      throw SQLError.droppedConcurrently
    }
    return current
  }

  var columns: [ColumnDescriptor] {
    zip(positions, source.columns).map { position, column in
      var copy = ColumnDescriptor(
        id: UInt16(clamping: position + 1), name: column.name, type: column.type, modifier: column.modifier,
        isNotNull: column.isNotNull, collation: column.collation, comment: comment(column.comment))
      if syntax.includes(.storage) { StorageHints.set(.storage, to: column.hints?[.storage], in: &copy.hints) }
      if syntax.includes(.compression) {
        StorageHints.set(.compression, to: column.hints?[.compression], in: &copy.hints)
      }
      return copy
    }
  }

  private func comment(_ text: String?) -> String? { syntax.includes(.comments) ? text : nil }

  /// INHERITS can move the columns, so they are matched by name.
  private func copier(to table: TableDescriptor) throws -> DefinitionCopier {
    try DefinitionCopier(fromParent: source, to: table, editor)
  }

  /// Adds defaults, generation expressions and identities. A `serial` column shares its sequence, and an identity gets a new one.
  func addDefaults(to table: inout TableDescriptor) throws {
    let copier = try self.copier(to: table)
    if syntax.includes(.generated) { try copier.addGenerationExpressions(to: &table) }
    for (position, column) in zip(copier.positions, source.columns) {
      guard let value = column.defaultValue, table.columns[position].generation == nil else { continue }
      if column.identity == nil {
        if syntax.includes(.defaults) { table.columns[position].defaultValue = try copier.copy(value) }
      } else if syntax.includes(.identity), let oid = value.objects.first,
        case .sequence(let sequence)? = editor.names.catalog.relation(oid)
      {
        let identity = Syntax.Identity(isAlways: column.identity == .always, options: Self.options(of: sequence))
        try ColumnEditor(editor).addSequence(to: position, of: &table, identity: identity)
      }
    }
  }

  private static func options(of sequence: SequenceDescriptor) -> [Syntax.Option] {
    let values: [(String, any CustomStringConvertible)] = [
      ("increment", sequence.increment), ("minvalue", sequence.minimum), ("maxvalue", sequence.maximum),
      ("start", sequence.start), ("cache", sequence.cache), ("cycle", sequence.cycles),
    ]
    return values.map { Syntax.Option(name: $0, values: [$1.description], location: -1) }
  }

  /// Adds checks, indexes and statistics objects. Foreign keys and triggers are never copied.
  func addConstraints(to oid: OID) throws {
    let table = try editor.lockTable(oid)
    let copier = try self.copier(to: table)
    if syntax.includes(.statistics) {
      try StatisticsEditor(editor).copy(
        from: source, to: table, positions: copier.positions, withComments: syntax.includes(.comments))
    }
    for var check in source.checks where syntax.includes(.constraints) {
      check.isValidated = true
      check.comment = comment(check.comment)
      check.isOnlyInherited = nil
      try editor.updateTable(oid) { table in
        if try !InheritedParts(editor).merge(check, into: &table, copier) { try copier.add(check, to: &table) }
      }
    }
    for original in source.allIndexes where syntax.includes(.indexes) {
      var index = try copier.copy(original, for: editor.lockTable(oid))
      index.comment = comment(original.comment)
      try editor.updateTable(oid) { try copier.add(index, to: &$0, isEmpty: true) }
    }
  }
}
