import FSAdmin
import FSSchema
import FileStoreClient

import struct FSAPI.RestoreCall

/// The client's side of restoring one table, schema or database of SQL. `RestoreCall` lists the steps.
struct SQLObjectRestore {
  let cluster: Cluster
  let call: RestoreCall

  static let path = "/v1/restore"
  /// The server's maximum. One step writes the definitions of all objects.
  private static let timeoutMilliseconds: UInt32 = 120_000

  /// Has the server check the target and name the new storage. The response has no storage if the restore is published.
  func prepare(_ definitions: MetadataRows, _ loader: TableLoader) throws -> RestoreCall.Response {
    if let table = try perform(.begin).definitions { try loader.write(definitions, to: table) }
    return try perform(.prepare)
  }

  /// Fills the storage. `whole` is the plan of all tables.
  func load(
    _ storage: [RestoreCall.Storage], of whole: RestorePlan, _ loader: TableLoader, from state: RestoreMarker.State
  )
    throws
  {
    let targets = Dictionary(storage.map { (Name($0.source), $0) }) { first, _ in first }
    let plan = whole.restricted { targets[$0] != nil }
    guard plan.tables.count == storage.count else {
      throw CommandError.failed(
        "the backup has the definition of \(call.source.label) at that point, but not all of its rows",
        next: "Restore another point.")
    }
    let tables = try zip(plan.tables, plan.tables.compactMap { targets[$0.name] }).map { old, new in
      try Self.description(of: new, like: TableDescription(backedUp: old.description))
    }
    let named = tables.filter { !Name($0.name).isStoredBySQL }
    if state.tables == nil, !named.isEmpty {
      try loader.create(named)
      // The server checks that nobody else was faster in creating one of them.
      try perform(.prepare)
    }
    try loader.load(plan, as: tables, from: state)
  }

  static func description(of storage: RestoreCall.Storage, like source: TableDescription) -> TableDescription {
    var description = source
    description.name = storage.name
    if Name(storage.name).isStoredBySQL {
      description.place(as: storage.sharding ?? Sharding(), in: storage.group)
    } else {
      description.colocation = storage.sharding?.colocation.map { Colocation(group: $0) }
      description.database = nil
      if let sharding = storage.sharding { description.ownReplicas = sharding.replicas }
    }
    return description
  }

  @discardableResult func perform(_ step: RestoreCall.Step) throws(CommandError) -> RestoreCall.Response {
    var call = call
    call.step = step
    var request = ClientRequest(.post, Self.path, body: BackupArchive.json(call), isSafeToRetry: true)
    request.attemptMilliseconds = Self.timeoutMilliseconds
    request.timeoutMilliseconds = Self.timeoutMilliseconds
    let response = try cluster.response(to: request)
    guard let problem = response.problem else {
      return try Cluster.decode(RestoreCall.Response.self, response.body, of: Self.path)
    }
    guard ["table-exists", "invalid-argument", "not-supported"].contains(problem.code) else {
      throw Cluster.error(problem)
    }
    throw CommandError(
      outcome: problem.code == "table-exists" ? .conditionFailed : .usage,
      message: "cannot restore \(Pretty.printable(call.source.label))", next: problem.detail)
  }
}
