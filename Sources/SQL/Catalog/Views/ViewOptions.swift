import FSSQLSyntax
import FSSQLTypes

extension ViewDescriptor {
  /// Whether the view's conditions must be evaluated before any expression of the reader that could reveal a row.
  package var isSecurityBarrier: Bool { isEnabled("security_barrier") }
  /// Whether the relations below the view are accessed with the rights of the current role instead of the owner's.
  package var isSecurityInvoker: Bool { isEnabled("security_invoker") }

  package var checkOption: CheckOption? { option("check_option").flatMap { CheckOption(rawValue: $0.asciiLowercased) } }

  private func option(_ name: String) -> String? { options?.parameters.first { $0.name === name }?.value }
  private func isEnabled(_ name: String) -> Bool { option(name).flatMap { TextFormat.boolean($0) } ?? false }
}
