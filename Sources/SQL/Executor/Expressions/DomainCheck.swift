import FSSQLCatalog
import FSSQLPlanner
import FSSQLTypes

/// The compiled constraints of one domain. It checks one value at a time, and is not reentrant.
package final class DomainCheck {
  private let domain: TypeDescriptor
  private let context = ExecutionContext()
  private var conditions: [ScalarExpression] = []

  package init(_ domain: TypeDescriptor, _ binder: Binder, _ environment: any ExecutionEnvironment) throws {
    self.domain = domain
    context.begin(environment, parameters: [.null])
    defer { context.end() }
    conditions = try binder.conditions(of: domain).map(Evaluator(context).compile)
  }

  /// Returns 23502 or 23514 if the value violates a constraint. Throws the errors of the conditions themselves.
  package func violation(by value: Datum, _ environment: any ExecutionEnvironment) throws -> SQLError? {
    if value.isNull, domain.columns[0].isNotNull {
      return SQLError(.notNullViolation, "domain \(domain.name) does not allow null values")
    }
    guard !conditions.isEmpty else { return nil }
    context.begin(environment, parameters: [value])
    defer { context.end() }
    guard let position = try conditions.firstIndex(where: { try $0.value().isFalse }) else { return nil }
    let name = domain.checks[position].name
    var error = SQLError(.checkViolation, "value for domain \(domain.name) violates check constraint \"\(name)\"")
    error.constraint = name
    return error
  }
}
