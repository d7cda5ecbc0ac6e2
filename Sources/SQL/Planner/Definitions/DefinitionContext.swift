import FSSQLCatalog
import FSSQLTypes

/// The fixed settings with which the literals of stored definitions are written and read: UTC, the standard styles, and no search path.
///
/// Names are written with their schemas. Releases up to 1.1 stored them as they were typed, so a name without a schema is looked up
/// in `pg_catalog`, then in the definition's own schema, then in `public`, and then in all others.
final class DefinitionContext: TypeContext {
  /// Only `DefinitionRecorder` changes these two, to try other texts for a literal.
  var timeZone = SQLTimeZone.utc
  var transactionTime: Int64
  /// The OIDs whose names have been written.
  private(set) var namedObjects: [OID] = []

  private let context: any PlanningContext
  private let names: NameResolver
  private let ownSchema: OID?

  /// The search path of `names` is ignored.
  init(_ context: any PlanningContext, names: NameResolver, ownSchema: OID? = nil) {
    self.context = context
    self.names = names
    self.ownSchema = ownSchema
    transactionTime = context.transactionTime
  }

  var dateTimeStyle: DateTimeStyle { .standard }
  var extraFloatDigits: Int { 1 }
  func charge(work: Int) { context.charge(work: work) }
  func noteValue(bytes: Int) { context.noteValue(bytes: bytes) }
  func leaveLane() { context.leaveLane() }

  func oid(named name: String, as type: SQLType) throws -> OID {
    let own: [SchemaDescriptor] = ownSchema.flatMap(names.catalog.schema).map { [$0] } ?? []
    let usual: [SchemaDescriptor] = own + (names.catalog.schema(.publicSchema).map { [$0] } ?? [])
    for path in [[], own, usual] {
      do { return try context.oid(named: name, as: type, using: names.searching(only: path)) } catch let error
        as SQLError where error.state.code.hasPrefix("42")
      {
        continue
      }
    }
    let others: [SchemaDescriptor] = names.catalog.stored.schemas.filter { !$0.oid.isTemporary && !$0.isBuiltIn }
    return try context.oid(named: name, as: type, using: names.searching(only: usual + others))
  }

  func name(of oid: OID, as type: SQLType) throws -> String? {
    namedObjects.append(oid)
    return try context.name(of: oid, as: type, using: names.searching(only: []))
  }
}
