import FSSQLCatalog
import FSSQLTypes

/// The call of a `RewriteProcedure`, with its evaluated arguments.
package struct RewriteCall {
  package let procedure: RewriteProcedure
  /// The statement, for the audit log.
  package let text: String
  private let arguments: [(name: String?, value: Datum)]

  /// `values` has one element for each input parameter.
  init(_ procedure: RewriteProcedure, _ values: [Datum], text: String) {
    self.procedure = procedure
    self.text = text
    arguments = zip(procedure.descriptor.inputs, values).map { ($0.name, $1) }
  }

  /// Returns nil if the argument is null, or the procedure has no such parameter.
  package func optional(_ name: String) -> Datum? {
    arguments.first { $0.name == name && !$0.value.isNull }?.value
  }

  /// Throws 22004 if the argument is null.
  package func required(_ name: String) throws -> Datum {
    guard let value = optional(name) else {
      throw SQLError(.nullValueNotAllowed, "the argument \"\(name)\" of \(procedure.rawValue) must not be null")
    }
    return value
  }

  package func flag(_ name: String) throws -> Bool { try required(name).isTrue }

  /// Whether the call changes nothing.
  package var isDryRun: Bool { optional("dry_run")?.isTrue == true }
}
