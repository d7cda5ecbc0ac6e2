import FSAPI
import FSSQLCatalog
import FSSQLSession
import FSSQLStorage
import FSSQLSyntax
import FSSQLTypes
import FSSchema
import FSTables

/// Creates a table with typed storage, for one call of the row API (Docs/Decisions/0173).
///
///     lock the name ─► the node creates the storage ─► commit the descriptor and the access list
///
/// That takes two Raft commands. The second step is not transactional, so whatever must precede it is committed separately. If the node
/// fails after that step, the table is implicit and belongs to the administrator.
final class TypedTableCreation {
  private enum Step {
    /// An audit record, or the removal of an earlier table's access list, has to be committed first.
    case prepared
    case created(Reply)
    case storageNameIsTaken
  }

  private let call: RowCall
  private let name: String
  private var isPrepared = false
  /// Set once the node has created the storage, and once the directory has it.
  private var reply: Reply?
  private var storage: Table?

  private var definitions: any DefinitionCommands { call.node.engine.definitions }
  private var objectAccess: ObjectAccess { ObjectAccess(call.access, call.currentTransaction) }

  /// The call's operation creates the table with this name.
  init(_ call: RowCall, name: String) {
    self.call = call
    self.name = name
  }

  /// Returns nil if the storage cannot have the table's name, so that the table needs the key-value format.
  func run() throws -> Reply? {
    do {
      while true {
        switch try commitStep() {
        case .prepared: isPrepared = true
        case .created(let reply): return reply
        case .storageNameIsTaken: return nil
        }
      }
    } catch  where reply != nil {
      throw Problem(
        .outcomeUnknown,
        "Table \(name) was created, but its owner may not have been recorded: \(SQLError(error).message).")
    }
  }

  private func commitStep() throws -> Step {
    try call.transaction { transaction in
      let step = try reply.map(resume) ?? create()
      do { try transaction.commit() } catch let error as SQLError
        where error.state == .statementCompletionUnknown && reply != nil
      {
        // `resume` is correct after either outcome.
        throw SQLError(.serializationFailure, error.message)
      }
      return step
    }
  }

  private func create() throws -> Step {
    let qualified = Syntax.Name(schema: call.schemaName, name: name)
    try authorize(qualified)
    guard call.find(name)?.hasNamedStorage != true else { throw exists }
    let isDescribed = call.node.directory.allowsDescriptor(for: name)
    if isDescribed, !hasCatalog { try call.node.createCatalog(of: .standard) }
    if hasCatalog { try definitions.claim(qualified, call.session) }
    guard call.catalog.stored.table(storedIn: name) == nil, !isDescribed || !StorageName.isStored(name) else {
      return .storageNameIsTaken
    }
    if hasCatalog { try FreedNames(call.currentTransaction).awaitReuse(of: name) }
    if try prepare() { return .prepared }
    try recordOwner()
    let created = try createStorage()
    if isDescribed, let storage { try definitions.register(created: storage, isRepeated: false, call.session) }
    return .created(created)
  }

  private var hasCatalog: Bool { CatalogTable(.standard, in: call.node.directory) != nil }

  private var exists: Rejection {
    Rejection(.tableExists, "Choose another name, or drop the table first with DELETE.", table: name)
  }

  private func authorize(_ qualified: Syntax.Name) throws {
    let schema = try call.session.cachedNames.creationSchema(for: qualified)
    try call.access.require(anyOf: .create, on: call.access.securable(schema))
    try call.access.require("must be superuser to create a table whose name FileStore uses") {
      $0.isSuperuser || !StorageName.isStored(name) && !name.hasPrefix(StorageName.restoreMarker)
    }
  }

  /// Returns whether it has written anything.
  private func prepare() throws -> Bool {
    let object = Securable(typedStorage: name)
    let policy = try call.access.currentPolicy()
    guard !isPrepared, policy.isAuditing || policy[object.key] != nil else { return false }
    try call.node.perform(.refreshDirectory)
    guard call.node.directory.table(named: name) == nil else { throw exists }
    try AuditLog(call.session).recording(.schemaChange, "CREATE TABLE", object: name) {
      try objectAccess.dropped(object)
    }
    return true
  }

  private func recordOwner() throws {
    try objectAccess.created(Securable(typedStorage: name), schema: .publicSchema, owner: call.session.identity.user)
  }

  private func createStorage() throws -> Reply {
    var created = try call.passToNode(call.request.operation)
    if created.problem?.code == .conflict {
      call.awaitRemoval(ofStorage: name)
      created = try call.passToNode(call.request.operation)
    }
    if let problem = created.problem { throw problem }
    reply = created
    // The node's own path needs the table in this directory in any case.
    if call.node.directory.table(named: name) == nil { try call.node.perform(.refreshDirectory) }
    storage = call.node.directory.table(named: name)
    return created
  }

  /// Continues after the transaction that has created the storage has failed.
  private func resume(_ reply: Reply) throws -> Step {
    guard let storage else { throw Problem.noQuorum }
    if call.node.directory.allowsDescriptor(for: name) {
      try definitions.register(created: storage, isRepeated: true, call.session)
    } else if call.node.directory.table(storage.id) != nil {
      try recordOwner()
    }
    return .created(reply)
  }
}
