import FSSQLCatalog
import FSSQLSession
import FSSQLSyntax
import FSSQLTypes

/// Turns the arguments of a procedure into a request. It resolves names in the session's transaction.
struct RewriteArguments {
  struct Resolved {
    let request: RewriteRequest
    /// The qualified names of the tables in the request. Never empty.
    let tableNames: [String]
    let summary: String
  }

  private let call: RewriteCall
  private let editor: SchemaEditor
  private var catalog: CatalogSnapshot { editor.transaction.catalog }

  /// The job's record holds the request, and is written by each step.
  private static let textBytesMax = 8 << 10
  private static let tablesMax = 256
  /// With this many groups for each node, a cluster can double in size and still be balanced.
  private static let groupsPerNode = 4
  private static let defaultGroupsMax = 128

  init(_ call: RewriteCall, _ editor: SchemaEditor) {
    self.call = call
    self.editor = editor
  }

  /// Throws 22023 for an unknown phase or a negative count.
  static func hold(of call: RewriteCall) throws -> RewriteJob.Hold {
    let phase = try call.optional("pause_before").map { name -> RewriteJob.Phase in
      guard let phase = RewriteJob.Phase(rawValue: name.string) else {
        throw SQLError(
          .invalidParameterValue, "unknown phase \"\(name.string)\"",
          hint: "The phases are start, copy, compare and exchange.")
      }
      return phase
    }
    let rows = call.optional("pause_after_rows")?.int
    guard rows ?? 0 >= 0 else { throw SQLError.invalidParameter("pause_after_rows must not be negative") }
    return RewriteJob.Hold(beforePhase: phase, afterRows: rows)
  }

  /// The procedure must start a job.
  func resolve(in capacity: ClusterCapacity) throws -> Resolved {
    switch call.procedure {
    case .rewrite:
      let table = try relation()
      var actions = try text("actions")
      if !editor.settings.current.hasStandardStrings {
        actions = String(utf8: try LegacyStrings.standardized(Array(actions.utf8)))
      }
      return resolved(
        .alter(table: table.oid, actions: actions), [table], detail: actions.isEmpty ? "" : ": \(actions)")
    case .distribute:
      let keys = try names().map(distribution)
      let groups = call.optional("groups").map { Int($0.int) } ?? defaultGroups(in: capacity)
      let tables = keys.map { RewriteRequest.Distribution(table: $0.table.oid, column: $0.column) }
      let columns = Set(keys.map { Quoting.identifier($0.column) }).sorted().joined(separator: ", ")
      return resolved(
        .distribute(tables: tables, groups: groups), keys.map { $0.table },
        detail: " by \(columns) over \(groups) \(groups == 1 ? "group" : "groups")")
    case .undistribute:
      let tables = try names().map(table(named:))
      return resolved(.undistribute(tables: tables.map { $0.oid }), tables, detail: "")
    case .splitGroup:
      let table = try relation()
      let remainder = Int(try call.required("remainder").int)
      let modulus = try call.optional("modulus").map { Int($0.int) } ?? modulus(of: table, remainder: remainder)
      return resolved(
        .splitGroup(table: table.oid, modulus: modulus, remainder: remainder), [table],
        detail: " \(remainder)/\(modulus)")
    case .isolate:
      let table = try relation()
      let value = try text("value")
      return resolved(.isolate(table: table.oid, value: value), [table], detail: " \(Quoting.literal(value))")
    case .pause, .resume, .cancel: preconditionFailure("the procedure starts a job")
    }
  }

  private func resolved(_ request: RewriteRequest, _ tables: [TableDescriptor], detail: String) -> Resolved {
    let names = tables.map { table in
      [catalog.schema(table.schema)?.name ?? "", table.name].map(Quoting.identifier).joined(separator: ".")
    }
    return Resolved(
      request: request, tableNames: names, summary: "\(request.kind) \(names.joined(separator: ", "))\(detail)")
  }

  // MARK: - Names

  private func text(_ name: String) throws -> String {
    let value = try call.required(name)
    guard value.bytes.count <= Self.textBytesMax else {
      throw SQLError(.programLimitExceeded, "the argument \"\(name)\" is longer than \(Self.textBytesMax) bytes")
    }
    return value.string
  }

  private func names() throws -> [String] {
    let elements = try call.required("relations").array.elements
    guard (1...Self.tablesMax).contains(elements.count), !elements.contains(where: { $0.isNull }) else {
      throw SQLError.invalidParameter("the argument \"relations\" must have 1 to \(Self.tablesMax) names, and no null")
    }
    return elements.map { $0.string }
  }

  private func relation() throws -> TableDescriptor {
    try table(OID(truncatingIfNeeded: call.required("relation").int))
  }

  private func table(named name: String) throws -> TableDescriptor {
    try table(editor.session.oid(named: name, as: .regclass))
  }

  /// The ownership is checked before any other error can tell something about the table.
  private func table(_ oid: OID) throws -> TableDescriptor {
    guard let relation = catalog.relation(oid) else {
      throw SQLError(.undefinedTable, "relation with OID \(oid) does not exist")
    }
    guard case .table(let table) = relation else {
      throw SQLError(.wrongObjectType, "\"\(relation.identity.name)\" is not a table")
    }
    try editor.require(.ownership, to: relation)
    return table
  }

  /// Parses `TABLE` or `TABLE:COLUMN`. A colon between double quotes is part of a name.
  private func distribution(_ text: String) throws -> (table: TableDescriptor, column: String) {
    var isQuoted = false
    let parts = text.utf8.split(maxSplits: 1, omittingEmptySubsequences: false) { byte in
      if byte == UInt8(ascii: "\"") { isQuoted.toggle() }
      return byte == UInt8(ascii: ":") && !isQuoted
    }
    let table = try table(named: String(utf8: parts[0]))
    guard let written = parts.count == 2 ? String(utf8: parts[1]) : call.optional("by")?.string else {
      throw SQLError(
        .invalidParameterValue, "no distribution column was given for table \"\(table.name)\"",
        hint: "Write TABLE:COLUMN, or give the column of all tables with \"by\".")
    }
    guard let names = Quoting.identifiers(in: written, separator: ","), names.count == 1 else {
      throw SQLError.invalidParameter("\"\(written)\" is not the name of one column")
    }
    return (table, names[0])
  }

  // MARK: - Defaults

  /// Tables share groups only if they have the same modulus, so the database's distributed tables decide.
  private func defaultGroups(in capacity: ClusterCapacity) -> Int {
    let moduli: [Int] = catalog.tables.compactMap { table in
      guard table.isGeneratedPartition, case .hash(let modulus, _)? = table.partitionOf?.bound else { return nil }
      return modulus
    }
    return moduli.min() ?? min(max(Self.groupsPerNode * capacity.nodeCount, capacity.laneCount), Self.defaultGroupsMax)
  }

  private func modulus(of table: TableDescriptor, remainder: Int) throws -> Int {
    for partition in catalog.stored.partitions(of: table.oid) {
      if case .hash(let modulus, remainder)? = partition.partitionOf?.bound { return modulus }
    }
    throw SQLError.invalidParameter("table \"\(table.name)\" has no hash partition with the remainder \(remainder)")
  }
}
