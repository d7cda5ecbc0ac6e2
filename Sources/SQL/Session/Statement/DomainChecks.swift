import FSSQLCatalog
import FSSQLExecutor
import FSSQLPlanner
import FSSQLTypes

/// Keeps the compiled constraints of domains for as long as the catalog and the kind of authority stay the same.
final class DomainChecks {
  private var catalog: StoredCatalog?
  private var testsCode = false
  /// A check is taken out while it runs, because it may need the same domain again. Never iterated.
  private var idle: [OID: DomainCheck] = [:]

  private static let idleMax = 256

  /// Throws 23502 or 23514, or 42704 if the domain has been dropped.
  func check(_ value: Datum, against domain: UserType, _ context: StatementContext) throws {
    let current = context.session.openTransaction().stored
    let isTested = context.testsCode
    if catalog !== current || testsCode != isTested || idle.count > Self.idleMax {
      catalog = current
      testsCode = isTested
      idle = [:]
    }
    let check = try idle.removeValue(forKey: domain.oid) ?? compile(domain, context)
    defer { if catalog === current, testsCode == isTested { idle[domain.oid] = check } }
    guard var error = try check.violation(by: value, context) else { return }
    error.schema = domain.schemaName
    error.dataType = domain.name
    throw error
  }

  private func compile(_ domain: UserType, _ context: StatementContext) throws -> DomainCheck {
    let names = context.cachedNames
    guard let descriptor = names.catalog.typeDescriptor(domain.oid), descriptor.kind == .domain,
      descriptor.columns[0].type == SQLType(domain)
    else { throw SQLError(.undefinedObject, "type \"\(domain.name)\" does not exist") }
    if case let transaction = context.session.transaction, transaction.readsPast {
      try PastAccess(context.session.access, transaction).checkUnchanged(descriptor.oid, "domain \(domain.name)")
    }
    return try DomainCheck(descriptor, Binder(context, names: names), context)
  }
}
