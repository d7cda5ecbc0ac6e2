import FSSQLCatalog
import FSSQLPlanner
import FSSQLTypes

/// Computes the rows of `pg_operator` and `pg_cast` for the objects that users have created.
struct OperatorListing {
  private let catalog: CatalogSnapshot
  private let all: [AddOnDescriptor]

  init(_ catalog: CatalogSnapshot) {
    self.catalog = catalog
    all = catalog.operatorsAndCasts
  }

  var casts: [SystemTable.Row] {
    all.compactMap { addOn -> SystemTable.Row? in
      guard let cast = addOn.operation, let context = cast.castContext else { return nil }
      var row: SystemTable.Row = ["oid": .integer(addOn.oid), "castcontext": .text(context.rawValue)]
      row["castsource"] = .integer(cast.types[0].oid)
      row["casttarget"] = .integer(cast.types[1].oid)
      row["castfunc"] = .integer(cast.function?.oid ?? 0)
      row["castmethod"] = .text(cast.function != nil ? "f" : cast.isBinary ? "b" : "i")
      return row
    }
  }

  var operators: [SystemTable.Row] {
    all.compactMap { addOn -> SystemTable.Row? in
      guard addOn.kind == .operator, let operation = addOn.operation,
        let function = operation.function?.routine(in: catalog)
      else { return nil }
      let types = operation.typeOIDs
      var row: SystemTable.Row = ["oid": .integer(addOn.oid), "oprname": .text(addOn.name)]
      row["oprnamespace"] = .integer(addOn.schema)
      row["oprowner"] = SystemView.roleOID(addOn.owner)
      row["oprkind"] = .text(types.count == 1 ? "l" : "b")
      row["oprcanmerge"] = .bool(operation.canMerge)
      row["oprcanhash"] = .bool(operation.canHash)
      row["oprleft"] = .integer(types.count == 1 ? 0 : types[0])
      row["oprright"] = .integer(types[types.count - 1])
      row["oprresult"] = .integer(function.result.oid)
      row["oprcode"] = .integer(function.oid)
      row["oprcom"] = .integer(related(to: addOn, taking: types.reversed()) { $0.commutator })
      row["oprnegate"] = .integer(related(to: addOn, taking: types) { $0.negator })
      row["oprrest"] = .integer(operation.restrictionEstimator ?? 0)
      row["oprjoin"] = .integer(operation.joinEstimator ?? 0)
      return row
    }
  }

  /// Returns the commutator or the negator, or 0. It suffices that one of the two operators names the other.
  private func related(to addOn: AddOnDescriptor, taking types: [OID], by link: (OperatorDescriptor) -> String?) -> OID
  {
    if let symbol = addOn.operation.flatMap(link) {
      let schemas: [OID] = [addOn.schema, SchemaDescriptor.system.oid]
      return schemas.compactMap { catalog.operatorOID(symbol, operands: types, in: $0) }.first ?? 0
    }
    for other in all where other.schema == addOn.schema && other.operation.flatMap(link) === addOn.name {
      if other.operation?.typeOIDs == types { return other.oid }
    }
    return 0
  }
}
