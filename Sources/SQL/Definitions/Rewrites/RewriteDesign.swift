import FSSQLCatalog
import FSSQLSession
import FSSQLTypes
import FSSchema

/// Collects what a designer decides about one request: the tables, the way to build their successors, and the obstacles.
///
/// Invariant: the ancestors of a member are members too, because a statement that names an ancestor reaches the member.
final class RewriteDesign {
  /// Returns the descriptors that replace a table, and the target of its sources. It is called once to try it, and once when the table is
  /// marked.
  typealias Recipe = (SuccessorBuilder) throws -> (successors: [TableDescriptor], target: RewriteTarget?)

  struct Member {
    let table: TableDescriptor
    var recipe: Recipe?
    /// The partitions that the recipe makes obsolete.
    var dropped: [OID] = []
    /// For a source: the table whose recipe yields its target. That is the source itself or an ancestor.
    var builtWith: OID?
    var rejectsDependents = false
  }

  let editor: SchemaEditor
  private let job: OID?
  /// Iterated only if followed by a sort.
  private var membersByOID: [OID: Member] = [:]
  /// Parents first. It is set by `complete`.
  private(set) var members: [Member] = []
  private(set) var plan = RewritePlan()

  /// The errors of the ordinary editors that a change of the schema can avoid. Others show that the request itself is wrong.
  private static let obstacleStates: [SQLState] = [
    .featureNotSupported, .invalidTableDefinition, .invalidObjectDefinition, .datatypeMismatch,
    .characterNotInRepertoire,
  ]

  var catalog: CatalogSnapshot { editor.names.catalog }

  init(_ editor: SchemaEditor, job: OID?) {
    self.editor = editor
    self.job = job
  }

  // MARK: - Tables

  /// Returns a table that the request names. Throws 42P01 or 42501.
  func ownedTable(_ oid: OID) throws -> TableDescriptor {
    var found = catalog.table(oid)
    // An implicit table gets another OID when it is registered.
    if found == nil, oid >= TableDescriptor.firstImplicitOID, let storage = catalog.directoryEntry(withPart: oid) {
      found = catalog.stored.table(storedIn: storage.name)
    }
    guard let table = found else { throw SQLError(.undefinedTable, "table with OID \(oid) does not exist") }
    try editor.requireOwnership(of: table)
    return table
  }

  func isOwned(_ table: TableDescriptor) throws -> Bool {
    let object = editor.access.securable(.table(table))
    return try editor.access.allows { $0.owns(object) }
  }

  /// Marks a table and its ancestors.
  func include(_ table: TableDescriptor) {
    for member in [table] + catalog.stored.ancestors(of: table) where membersByOID[member.oid] == nil {
      membersByOID[member.oid] = Member(table: member)
    }
  }

  /// Replaces a table by the result of a recipe. The rows of `sources` are copied to the recipe's target, and the partitions `dropped`
  /// disappear. `redefines` says that the table's columns or its primary key change. Throws 22023 if the table has a recipe already.
  func replace(
    _ table: TableDescriptor, copying sources: [TableDescriptor], dropping dropped: [TableDescriptor] = [],
    redefines: Bool = false, by recipe: @escaping Recipe
  ) throws {
    guard membersByOID[table.oid]?.recipe == nil else {
      throw SQLError.invalidParameter("table \"\(table.name)\" is named more than once")
    }
    for member in [table] + sources + dropped { include(member) }
    membersByOID[table.oid]?.recipe = recipe
    membersByOID[table.oid]?.dropped = dropped.map { $0.oid }
    membersByOID[table.oid]?.rejectsDependents = redefines
    for source in sources { membersByOID[source.oid]?.builtWith = table.oid }
    for partition in dropped { membersByOID[partition.oid]?.rejectsDependents = true }
  }

  // MARK: - The plan

  func addStep(_ step: String) { plan.steps.append(step) }

  func warn(_ warning: String) {
    if !plan.warnings.contains(exactly: warning) { plan.warnings.append(warning) }
  }

  func reject(
    _ table: TableDescriptor, _ reason: String, remedy: String? = nil, advice: String? = nil,
    state: SQLState = .featureNotSupported
  ) {
    guard !plan.obstacles.contains(where: { $0.reason === reason && $0.table === table.name }) else { return }
    plan.obstacles.append(
      .init(table: table.name, state: state, reason: reason, remedy: remedy, consequence: advice))
  }

  /// Runs a check of an ordinary editor. Returns nil if that has found an obstacle.
  func checking<Result>(_ table: TableDescriptor, _ check: () throws -> Result) throws -> Result? {
    do { return try check() } catch let error as SQLError where Self.obstacleStates.contains(error.state) {
      let reason = "table \"\(table.name)\": \(error.message)" + (error.detail.map { " (\($0))" } ?? "")
      reject(table, reason, advice: error.hint, state: error.state)
      return nil
    }
  }

  /// Returns the name of a table as a statement would write it.
  func sqlName(of table: TableDescriptor) -> String {
    let schema = catalog.schema(table.schema)?.name ?? ""
    return Quoting.identifier(schema) + "." + Quoting.identifier(table.name)
  }

  /// Returns the command line that rewrites a table.
  func rewriteCommand(for table: TableDescriptor, action: String?) -> String {
    func quoted(_ word: String) -> String {
      let isPlain = word.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "_" || $0 == ".") }
      return isPlain ? word : "'" + word.map { $0 == "'" ? "'\\''" : String($0) }.joined() + "'"
    }
    let database = editor.transaction.database
    var words = ["fscluster", "rewrite", quoted(sqlName(of: table))]
    if let action { words.append(quoted(action)) }
    if database != .standard { words += ["--database", quoted(database.name)] }
    return words.joined(separator: " ")
  }

  // MARK: - Checks for all requests

  /// Orders the members, and checks what every rewrite requires of them. Throws 42501, 55006 or 22023.
  func complete() throws {
    let stored = catalog.stored
    let ranked = membersByOID.values.map { (depth: stored.ancestors(of: $0.table).count, member: $0) }
    members = ranked.sorted { ($0.depth, $0.member.table.oid) < ($1.depth, $1.member.table.oid) }.map { $0.member }
    guard !members.isEmpty || !plan.obstacles.isEmpty else { throw SQLError.invalidParameter("no table is named") }
    for member in members { try check(member.table) }
    for member in members where plan.obstacles.isEmpty { try tryRecipe(of: member) }
    plan.tables = members.map { $0.table.oid }
    plan.sources = members.filter { $0.builtWith != nil }.map { $0.table.oid }.sorted()
  }

  private func check(_ table: TableDescriptor) throws {
    try editor.statement.checkInterrupt()
    try editor.requireOwnership(of: table)
    if let other = table.rewrite?.job, other != job { throw SQLError.beingRewritten(table, by: other) }
    if table.oid.isTemporary { reject(table, "temporary table \"\(table.name)\" cannot be rewritten online") }
    if table.materialized != nil { reject(table, "\"\(table.name)\" is a materialized view", state: .wrongObjectType) }
    if table.usesInheritance {
      reject(table, "table \"\(table.name)\" has a parent or a child", advice: "Use ALTER TABLE … NO INHERIT first.")
    }
    for index in table.allIndexes where !index.isValid {
      reject(
        table, "index \"\(index.name)\" is not valid", advice: "Complete the index, or drop it.",
        state: .objectNotInPrerequisiteState)
    }
    if table.hasNamedStorage { try checking(table) { try NamedStorageEditor.checkCanReplace(table, becoming: table) } }
  }

  /// The mark is part of the table's descriptor, which is one row of the catalog.
  private func tryRecipe(of member: Member) throws {
    guard let recipe = member.recipe else { return }
    try editor.statement.checkInterrupt()
    let table = member.table
    guard let built = try checking(table, { try recipe(SuccessorBuilder(editor, isTrial: true)) }) else { return }
    var bytes = built.target?.json.count ?? 0
    for var descriptor in built.successors + [table] {
      descriptor.rewrite = nil
      bytes += descriptor.json.count
    }
    guard bytes > KeyValueTable.valueBytesMax * 3 / 4 else { return }
    reject(
      table, "the definitions that replace table \"\(table.name)\" are too large",
      advice: "Use fewer groups, and split them afterwards.", state: .programLimitExceeded)
  }

  /// Checks partitions whose rows move to other tables. Rows can be attached at any time, so the exchange checks this again.
  func checkHasNoAttachedRows(leaving partitions: [TableDescriptor]) throws {
    guard let lease = try AttachedRows(editor).lease(withRowsWrittenTo: partitions) else { return }
    reject(
      lease.table, "rows of table \"\(lease.table.name)\" are attached to lease \(lease.id)",
      advice:
        "Wait until the lease has ended, or revoke it. Rows that are attached through the partitioned table can move.",
      state: .objectInUse)
  }

  /// Checks a partition that is dropped or divided. Whatever it does not have from its parent would be lost.
  func checkHasNothingOfItsOwn(_ partition: TableDescriptor) throws {
    guard let parent = partition.partitionOf.flatMap({ catalog.table($0.parent) }) else { return }
    var own: [String] = partition.allIndexes.filter { $0.inheritedFrom == nil && !$0.isAutomatic }.map {
      "index \"\($0.name)\""
    }
    own += partition.foreignKeys.filter { $0.inheritedFrom == nil }.map { "constraint \"\($0.name)\"" }
    own += try PartitionDifferences(of: partition, from: parent, editor).ownParts()
    own += partition.triggers.filter { $0.inheritedFrom == nil }.map { "trigger \"\($0.name)\"" }
    for trigger in partition.triggers
    where parent.triggers.contains(where: { $0.oid == trigger.inheritedFrom && $0.mode != trigger.mode }) {
      own.append("firing mode for trigger \"\(trigger.name)\"")
    }
    if partition.rowSecurity.isEnabled || !partition.rowSecurity.policies.isEmpty { own.append("row-level security") }
    if !partition.publications.isEmpty { own.append("membership in a publication") }
    // The exchange passes on the wait.
    if partition.expiryColumn != nil || partition.isExpiryRevoked || partition.expiryOptions.isPaused {
      own.append("expiry")
    }
    if partition.disabledForeignKeys != nil { own.append("disabled foreign keys") }
    for part in own {
      reject(
        partition, "partition \"\(partition.name)\" has its own \(part)",
        advice: "Remove it, or give it to the partitioned table.")
    }
    for user in catalog.objects(using: partition.oid) where catalog.table(user)?.partitionOf?.parent != partition.oid {
      reject(
        partition, "\(editor.names.describe(object: user)) depends on partition \"\(partition.name)\"",
        state: .dependentObjectsStillExist)
    }
    if partition.hasNamedStorage {
      reject(
        partition, "partition \"\(partition.name)\" has typed storage",
        remedy: rewriteCommand(for: partition, action: nil))
    }
    if !partition.isGeneratedPartition {
      warn("Partitions that were created by hand are replaced. Their names, comments and privileges are not passed on.")
    }
  }
}
