import FSSQLSyntax
import FSSQLTypes

extension ViewDescriptor {
  /// Whether the view's conditions must be evaluated before any expression of the reader that could reveal a row.
  package var isSecurityBarrier: Bool { isEnabled("security_barrier") }
  /// Whether the relations below the view are accessed with the rights of the current role instead of the owner's.
  package var isSecurityInvoker: Bool { isEnabled("security_invoker") }

  package var checkOption: CheckOption? { option("check_option").flatMap { CheckOption(rawValue: $0.asciiLowercased) } }

  /// The OIDs of the objects that the defaults of the columns use.
  package var objectsOfDefaults: [OID] { columns.flatMap { $0.defaultValue?.objects ?? [] } }

  private func option(_ name: String) -> String? { options?.parameters.first { $0.name == name }?.value }
  private func isEnabled(_ name: String) -> Bool { option(name).flatMap { TextFormat.boolean($0) } ?? false }
}

extension CatalogSnapshot {
  /// Returns the views with a column whose default uses an object.
  package func views(withDefaultsUsing oid: OID) -> [ViewDescriptor] {
    stored.index.members(of: .dependents(of: oid)).compactMap { $0.view }.filter { $0.objectsOfDefaults.contains(oid) }
  }
}
