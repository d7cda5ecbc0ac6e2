import FSAPI
import FSSQLCatalog
import FSSQLStorage
import FSSQLTypes

/// Validates the catalog at the end of a schema change (Docs/Decisions/0291).
package struct EditValidator {
  /// What happens to a statement that introduces a problem.
  package enum Response {
    case error
    /// For a drop or a restore, which must be able to handle a damaged object. Under `SQLEngine.validatesStrictly`, it fails too.
    case warning
  }

  private let transaction: SQLTransaction
  private var node: NodeClient { transaction.node }

  /// The number of small objects that are validated without leaving the lane.
  private static let laneObjectsMax = 16
  /// The work that is counted for one object, besides that for its size (`WorkCounter`).
  private static let objectWork = 128
  private static let listedProblemsMax = 8

  package init(_ transaction: SQLTransaction) { self.transaction = transaction }

  /// Runs a schema change, and validates the objects that it has written. Throws XX000, or 40001 if a lock has been lost.
  ///
  /// A change that a routine or a script makes inside another one is validated with that, because the catalog can be incomplete until then.
  package func validating<Result>(_ response: Response, _ change: () throws -> Result) throws -> Result {
    let changes = transaction.changes
    guard changes.validatedEdit == nil else { return try change() }
    changes.validatedEdit = CatalogEdit()
    defer { changes.validatedEdit = nil }
    let result = try change()
    if let edit = changes.validatedEdit, !edit.isEmpty { try respond(to: problems(introducedBy: edit), with: response) }
    return result
  }

  private func problems(introducedBy edit: CatalogEdit) throws -> [CatalogProblem] {
    let catalog = try DefinitionWriter(transaction).catalogWithWrites()
    let objects = edit.affectedObjects(in: catalog)
    let validator = CatalogValidator(catalog)
    if objects.count > Self.laneObjectsMax || !objects.allSatisfy(validator.isCheap) { node.leaveLane() }
    var found: [CatalogProblem] = []
    for oid in objects {
      node.charge(work: Self.objectWork + catalog.byteCount(of: .object(oid)) / 64)
      found += validator.problems(of: oid)
    }
    return edit.introduced(among: found, in: catalog)
  }

  private func respond(to problems: [CatalogProblem], with response: Response) throws {
    let lines = problems.prefix(Self.listedProblemsMax).map { "\($0.object): \($0.message)" }
    guard let first = lines.first else { return }
    // After the loss of a lock, the catalog can have the conflicting changes of its next holder. Such a transaction cannot commit.
    try transaction.storage.execute([.confirmLocks])
    guard response == .error || node.engine.validatesStrictly else {
      for line in lines {
        transaction.session.notices.add(
          "the statement has damaged the catalog: \(line)", .internalError, severity: .warning)
      }
      return
    }
    throw SQLError(
      .internalError, "the statement would damage the catalog: \(first)",
      detail: lines.count > 1 ? "It would cause \(problems.count) problems:\n" + lines.joined(separator: "\n") : nil,
      hint: "This is a bug in FileStore. The statement has had no effect.")
  }
}
