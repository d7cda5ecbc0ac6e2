import FSSQLCatalog
import FSSQLPlanner
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes
import FSTables

// CREATE SEQUENCE and ALTER SEQUENCE.

extension SchemaEditor {
  func createSequence(_ name: Syntax.Name, _ options: [Syntax.Option], ifNotExists: Bool) throws {
    guard let schema = try claim(name, ifNotExists: ifNotExists) else { return }
    let sequence = try makeSequence(name.name, in: schema.oid, options)
    try add(.sequence(sequence), as: .sequence(sequence))
  }

  func makeSequence(_ name: String, in schema: OID, _ options: [Syntax.Option]) throws -> SequenceDescriptor {
    var sequence = SequenceDescriptor(
      oid: try allocateOID(in: schema), schema: schema, name: name, owner: identity.user,
      counter: try allocateStorageID(in: schema))
    try apply(options, to: &sequence, isNew: true)
    return sequence
  }

  func alterSequence(_ name: Syntax.Name, _ options: [Syntax.Option], ifExists: Bool) throws {
    guard let relation = try lockRelation(name) else {
      return try skip(names.missingRelation(name), if: ifExists)
    }
    guard case .sequence(var sequence) = relation else {
      throw SQLError(.wrongObjectType, "\"\(name.name)\" is not a sequence")
    }
    try apply(options, to: &sequence, isNew: false)
    if options.contains(where: { $0.name == "restart" }) {
      try replaceCounter(of: &sequence)
    } else if options.contains(where: { $0.name != "owned_by" }) {
      try continueCounter(of: &sequence)
    }
    session.sequences.forgetCached(of: sequence)
    try save(.sequence(sequence))
  }

  private func replaceCounter(of sequence: inout SequenceDescriptor) throws {
    try write(.claim(sequence.counter), nil)
    sequence.counter = try allocateStorageID(in: sequence.schema)
  }

  /// Gives a new definition a copy of the counter, so that a rollback also undoes the values that were taken by it.
  private func continueCounter(of sequence: inout SequenceDescriptor) throws {
    let counter = try Sequences.read(sequence, transaction)
    try checkBounds(of: counter.value, "current", in: sequence)
    try replaceCounter(of: &sequence)
    sequence.first = counter.value
    if counter.isUsed { try Sequences.store(counter, in: sequence, transaction) }
  }

  private func apply(_ options: [Syntax.Option], to sequence: inout SequenceDescriptor, isNew: Bool) throws {
    let known = ["as", "increment", "minvalue", "maxvalue", "start", "restart", "cache", "cycle", "owned_by"]
    if let other = options.first(where: { !known.contains($0.name) }) {
      throw SQLError(.syntaxError, "invalid sequence option \(other.name)", at: other.location)
    }
    guard Set(options.map(\.name)).count == options.count else {
      throw SQLError(.syntaxError, "conflicting or redundant options")
    }
    let given = Dictionary(uniqueKeysWithValues: options.map { ($0.name, $0.values) })
    /// Returns the option's number, or `standard` if it has none or the sequence is new, or else `current`.
    func number(_ name: String, standard: Int64, current: Int64) throws -> Int64 {
      try given[name]?.first.map { try TextFormat.parse(Array($0.utf8), as: .int8, statement).int }
        ?? (isNew || given[name] != nil ? standard : current)
    }
    func limit(_ type: SQLType) -> Int64 { Int64.max >> (64 - 8 * Int64(type.length)) }
    let oldLimit = limit(sequence.type)
    if let name = given["as"]?.first {
      let type = try Binder(statement, names: names).resolve(Syntax.TypeName(name: Syntax.Name(name: name)))
        .type
      try type.checkCanBeCounted(as: "sequence")
      sequence.type = type
    }
    let top = limit(sequence.type)
    let increment = try number("increment", standard: 1, current: sequence.increment)
    sequence.maximum = try number(
      "maxvalue", standard: increment > 0 ? top : -1, current: sequence.maximum == oldLimit ? top : sequence.maximum)
    sequence.minimum = try number(
      "minvalue", standard: increment > 0 ? 1 : ~top, current: sequence.minimum == ~oldLimit ? ~top : sequence.minimum)
    sequence.start = try number(
      "start", standard: increment > 0 ? sequence.minimum : sequence.maximum, current: sequence.start)
    sequence.first = try number("restart", standard: sequence.start, current: sequence.first)
    (sequence.increment, sequence.cache) = (increment, try number("cache", standard: 1, current: sequence.cache))
    sequence.cycles = given["cycle"].map { $0 == ["true"] } ?? sequence.cycles
    guard increment != 0 else { throw SQLError.invalidParameter("INCREMENT must not be zero") }
    guard sequence.cache > 0 else {
      throw SQLError.invalidParameter("CACHE (\(sequence.cache)) must be greater than zero")
    }
    guard ~top <= sequence.minimum, sequence.minimum < sequence.maximum, sequence.maximum <= top else {
      throw SQLError.invalidParameter(
        "MINVALUE (\(sequence.minimum)) must be less than MAXVALUE (\(sequence.maximum)), and both must fit the sequence's type"
      )
    }
    try checkBounds(of: sequence.start, "START", in: sequence)
    if given["restart"] != nil { try checkBounds(of: sequence.first, "RESTART", in: sequence) }
    guard let path = given["owned_by"] else { return }
    let owner = path == ["none"] ? nil : try owningColumn(path, for: sequence)
    guard !names.catalog.isIdentity(sequence) else {
      throw SQLError(.featureNotSupported, "cannot change ownership of identity sequence \"\(sequence.name)\"")
    }
    sequence.column = owner
  }

  private func checkBounds(of value: Int64, _ label: String, in sequence: SequenceDescriptor) throws {
    guard value < sequence.minimum || value > sequence.maximum else { return }
    throw SQLError.invalidParameter(
      "\(label) value (\(value)) must lie between MINVALUE (\(sequence.minimum)) and MAXVALUE (\(sequence.maximum))")
  }

  /// Resolves the column of OWNED BY, and locks its table.
  private func owningColumn(_ path: [String], for sequence: SequenceDescriptor) throws -> SequenceDescriptor.Owner? {
    guard let column = path.last, path.count > 1 else { throw SQLError(.syntaxError, "invalid OWNED BY option") }
    let name = try Parser.name(path.dropLast())
    guard try names.find(name)?.kind != .view else { throw SQLError.unsupported("a sequence that a view owns") }
    guard let table = try lockTable(name) else { return nil }
    guard table.owner == sequence.owner, table.schema == sequence.schema else {
      throw SQLError(
        .objectNotInPrerequisiteState, "sequence must have the same owner and schema as the table it is linked to")
    }
    let position = try table.position(of: Syntax.Name(name: column))
    return SequenceDescriptor.Owner(table: table.oid, column: table.columns[position].id)
  }
}

extension CatalogSnapshot {
  /// Whether a sequence provides the values of an identity column.
  fileprivate func isIdentity(_ sequence: SequenceDescriptor) -> Bool {
    sequence.column.flatMap { table($0.table) }?.columns.contains {
      $0.identity != nil && $0.defaultValue?.objects == [sequence.oid]
    } ?? false
  }
}

extension SQLType {
  /// Throws 22023 unless a sequence can have this type. `use` is the subject of the message.
  func checkCanBeCounted(as use: String) throws {
    guard isInteger, !isDomain else {
      throw SQLError.invalidParameter("\(use) type must be smallint, integer, or bigint")
    }
  }
}
