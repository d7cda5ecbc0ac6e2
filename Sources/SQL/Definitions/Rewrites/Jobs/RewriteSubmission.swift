import FSSQLCatalog
import FSSQLSession
import FSSQLTypes
import FSSchema
import FSTables

/// Plans the job that a procedure requests, estimates its space, and records it. It works in the session's transaction.
struct RewriteSubmission {
  /// The result `plan` of the procedures.
  struct Report: Encodable {
    var tables: [String]
    var steps: [String]
    var obstacles: [String]
    var warnings: [String]
    /// The space that the job needs on one node until the old storage is removed.
    var bytes: Int64
    /// What a job may use on the fullest node.
    var freeBytes: Int64?

    enum CodingKeys: String, CodingKey {
      case tables, steps, obstacles, warnings, bytes
      case freeBytes = "free_bytes"
    }
  }

  private let editor: SchemaEditor
  private let arguments: RewriteArguments.Resolved
  private let plan: RewritePlan
  private let disk: ClusterCapacity.Disk?
  /// The keys and values of the sources and their indexes, in one replica.
  private let storedBytes: Int64
  private let neededBytes: Int64

  /// Bounds the work of a node's event loop.
  private static let tablesPerRequest = 32

  init(_ call: RewriteCall, _ editor: SchemaEditor) throws {
    let capacity = try ClusterCapacity(editor.node, editor.notices)
    self.editor = editor
    arguments = try RewriteArguments(call, editor).resolve(in: capacity)
    plan = try RewritePlanner(editor.session).plan(arguments.request)
    disk = capacity.fullest
    storedBytes = try Self.measure(plan.sources, editor)
    // Pages are not full. Only a distribution spreads the copy over more nodes than a shard has replicas.
    var needed = storedBytes * 3 / 2
    if case .distribute(_, let groups) = arguments.request {
      let replicas = editor.node.directory.replicaCounts.count(
        ofDatabase: editor.transaction.database.colocationGroup)
      let groupsPerNode = min(groups, (groups * replicas + capacity.nodeCount - 1) / capacity.nodeCount)
      needed = needed / Int64(max(groups, 1)) * Int64(groupsPerNode)
    }
    neededBytes = needed
  }

  private static func measure(_ sources: [OID], _ editor: SchemaEditor) throws -> Int64 {
    let node = editor.node
    let tables = sources.compactMap { editor.transaction.catalog.relation($0)?.asTable }
    let names: [String] = tables.flatMap { table in [table.storage] + table.indexes.compactMap { $0.storage } }
    if names.contains(where: { node.directory.table(named: $0) == nil }) { try node.refreshDirectory() }
    let ids = names.compactMap { node.directory.table(named: $0)?.id.rawValue }
    var total: Int64 = 0
    for start in stride(from: 0, to: ids.count, by: tablesPerRequest) {
      let part = Array(ids[start...].prefix(tablesPerRequest))
      total += try node.retrying { try ClusterReport.sizes(ofTables: part, node, editor.notices) }.reduce(0, +)
    }
    return total
  }

  private var shortage: SQLError? {
    guard let disk, neededBytes > disk.usableBytes else { return nil }
    return SQLError(
      .diskFull, "node \(disk.node) has too little free space for the rewrite",
      detail: "The copy needs about \(neededBytes) bytes there. The node has \(disk.availableBytes), of which "
        + "\(disk.reservedBytes) are reserved for other writes.",
      hint: "Enlarge its disk or disk-limit, or add a node.")
  }

  var report: Report {
    var obstacles: [String] = plan.obstacles.map { obstacle in
      let parts: [String?] = [obstacle.reason, obstacle.remedy.map { "Run: \($0)" }, obstacle.consequence]
      return parts.compactMap { $0 }.joined(separator: "\n")
    }
    if let shortage { obstacles.append([shortage.message, shortage.detail ?? ""].joined(separator: "\n")) }
    return Report(
      tables: arguments.tableNames, steps: plan.steps, obstacles: obstacles, warnings: plan.warnings,
      bytes: neededBytes, freeBytes: disk.map { max($0.usableBytes, 0) })
  }

  /// Returns the job's id. Throws the first obstacle, 53100, 53400 or 55006.
  func record(holding hold: RewriteJob.Hold) throws -> OID {
    try plan.requireNoObstacles()
    if let shortage { throw shortage }
    let transaction = editor.transaction
    let policy = try editor.access.policy()
    let relations = plan.tables.compactMap { transaction.catalog.relation($0) }
    let owners = Set(relations.map { policy.owner(of: editor.access.securable($0)) }).sorted()
    let role = editor.identity.user
    let order = RewriteJob.Order(
      arguments.request, summary: arguments.summary, tableNames: arguments.tableNames, tables: plan.tables,
      tableOwners: owners.isEmpty ? [role] : owners, role: role,
      context: try RewriteJob.Context(of: editor),
      estimatedBytes: storedBytes)
    let job = RewriteJob(id: try editor.allocateOID(), order, hold: hold, at: editor.node.bestKnownTime)
    try RewriteStore(transaction.database, editor.node).add(job, in: transaction)
    return job.id
  }
}
