import FSSQLSyntax
import FSSQLTypes

// Finds routines by OID, by name and by what they use. Lists are sorted by OID unless they follow the search path.

extension CatalogSnapshot {
  package var routines: [RoutineDescriptor] { routines(of: .routines) }

  package func routine(_ oid: OID) -> RoutineDescriptor? { stored.routine(oid).map(withSystemTypes) }

  private func routines(of group: ObjectGroup) -> [RoutineDescriptor] {
    stored.index.members(of: group).compactMap { $0.routine.map(withSystemTypes) }
  }

  /// The stored catalog does not know the row types of system tables.
  private func withSystemTypes(_ routine: RoutineDescriptor) -> RoutineDescriptor {
    func isSystemRow(_ type: SQLType) -> Bool { type.definition != nil && type.dependency ?? 0 < 16_384 }
    guard isSystemRow(routine.result) || routine.parameters.contains(where: { isSystemRow($0.type) }) else {
      return routine
    }
    return routine.mappingTypes(resolved)
  }

  package func routines(in schema: OID) -> [RoutineDescriptor] {
    routines(of: .routines(in: schema))
  }

  /// Returns the routines with this name in any schema.
  package func routines(named name: String) -> [RoutineDescriptor] {
    routines(of: .routines(named: name)).filter { $0.name.utf8.elementsEqual(name.utf8) }
  }

  /// Returns the routines whose types, defaults or standard bodies refer to an object.
  package func routines(using oid: OID) -> [RoutineDescriptor] {
    dependents(of: oid).compactMap(\.routine).map { rebound(withSystemTypes($0)) }
  }

  /// Returns the routine that has the schema, the name and the input types of another.
  package func routine(like other: RoutineDescriptor) -> RoutineDescriptor? {
    routines(named: other.name).first { $0.schema == other.schema && $0.inputOIDs == other.inputOIDs }
  }
}

extension NameResolver {
  /// Returns the schemas in which the name of a routine is looked up, in order. Anyone can create objects in the temporary
  /// schema, so it is searched only for a name that is qualified with it.
  package func routineSchemas(for name: Syntax.Name) -> [OID] {
    schemas(for: name).filter { name.schema != nil || !$0.oid.isTemporary }.map { $0.oid }
  }

  /// Returns the routines that a name can mean, in the order of the search path. Some may be hidden by earlier ones.
  package func routines(named name: Syntax.Name) throws -> [RoutineDescriptor] {
    try checkQualifiers(of: name)
    let all = catalog.routines(named: name.name)
    guard !all.isEmpty else { return [] }
    var seen: Set<OID> = []
    return routineSchemas(for: name).filter { seen.insert($0).inserted }.flatMap { schema in
      all.filter { $0.schema == schema }
    }
  }

  /// Returns what a statement needs in order to name and to execute a routine of this database.
  package func requirements(toCall routine: RoutineDescriptor, in database: DatabaseDescriptor) -> [Requirement] {
    let execution = Requirement(object: Securable(routine, in: database), privileges: .execute)
    guard let schema = catalog.schema(routine.schema), !schema.oid.isTemporary else { return [execution] }
    return [Requirement(object: Securable(schema, in: database), privileges: .usage), execution]
  }

  /// Whether the routine's name and input types find it without a schema.
  package func isVisible(_ routine: RoutineDescriptor) -> Bool {
    let inputs = routine.inputOIDs
    var schemas = catalog.routines(named: routine.name).filter { $0.inputOIDs == inputs }.map { $0.schema }
    if PostgresBuiltins.functions(named: routine.name).contains(where: { $0.signature.inputs == inputs }) {
      schemas.append(SchemaDescriptor.system.oid)
    }
    return routineSchemas(for: Syntax.Name(name: routine.name)).first(where: schemas.contains) == routine.schema
  }

  /// Returns the quoted name, with the schema if that is necessary or required.
  package func displayName(_ routine: RoutineDescriptor, isQualified: Bool = false) -> String {
    let schema = isQualified || !isVisible(routine) ? catalog.schema(routine.schema)?.name : nil
    return (schema.map { Quoting.identifier($0) + "." } ?? "") + Quoting.identifier(routine.name)
  }

  /// Returns the name and the input types, as `regprocedure` shows them.
  package func signature(_ routine: RoutineDescriptor) -> String {
    "\(displayName(routine))(\(routine.inputTypes.map(displayName(ofParameterType:)).joined(separator: ",")))"
  }

  /// A parameter has no type modifier, so `character` does not mean `character(1)`.
  package func displayName(ofParameterType type: SQLType) -> String {
    type.dependency == nil ? type.displayName : displayName(type, modifier: -1)
  }
}
