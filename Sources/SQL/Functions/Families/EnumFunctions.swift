import FSSQLTypes

extension FunctionTable {
  mutating func addEnumFunctions() {
    @Sendable func values(_ call: Call) -> [Datum] {
      call.types[0].enumeration?.descriptor.labels.map { .int($0.rank) } ?? []
    }
    @Sendable func require(_ value: Datum?, _ call: Call) throws -> Datum {
      guard let value else {
        throw SQLError(.objectNotInPrerequisiteState, "enum \(call.types[0].displayName) contains no values")
      }
      return value
    }
    let traits: Function.Traits = [.stable, .acceptsNull]
    add("enum_first", [.anyEnum], .anyEnum, traits) { try require(values($0).first, $0) }
    add("enum_last", [.anyEnum], .anyEnum, traits) { try require(values($0).last, $0) }
    add("enum_range", [.anyEnum], .anyArray, traits) { .list(values($0), of: $0.types[0]) }
    add("enum_range", [.anyEnum, .anyEnum], .anyArray, traits) { call in
      .list(values(call).filter { (call[0].isNull || $0 >= call[0]) && $0 <= call[1] }, of: call.types[0])
    }
  }
}
