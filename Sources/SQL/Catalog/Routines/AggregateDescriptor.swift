import FSSQLSyntax
import FSSQLTypes

/// What a user-defined aggregate has in place of a body. It is stored as JSON, within its `RoutineDescriptor`.
package struct AggregateDescriptor: Codable, Sendable {
  /// A function that implements a part of the aggregate.
  package struct Support: Codable, Sendable {
    package var oid: OID
    /// Nil for a user's function.
    package var builtInName: String?

    package init(oid: OID, builtInName: String?) {
      self.oid = oid
      self.builtInName = builtInName
    }
  }

  package var stateType: SQLType
  package var transition: Support
  package var finalFunction: Support?
  /// FINALFUNC_EXTRA: the final function gets a null for each input, which determines its polymorphic types.
  package var passesInputsToFinal = false
  /// Kept for dumps. User-defined aggregates are never computed in parts.
  package var combineFunction: Support?
  /// The text form of the first state.
  package var initialValue: String?
  /// For moving frames: removes a row from the state.
  package var inverse: Support?
  /// Nil means READ_ONLY.
  package var finalEffect: FinalEffect?
  /// SSPACE and SORTOP, which are hints for PostgreSQL's planner. Kept for dumps.
  package var stateBytes: Int32?
  package var sortOperator: OID?

  package init(stateType: SQLType, transition: Support) {
    self.stateType = stateType
    self.transition = transition
  }

  /// The OIDs of the functions and of the operator, which may be built in.
  package var usedObjects: [OID] {
    let all: [OID?] = [transition.oid, finalFunction?.oid, combineFunction?.oid, inverse?.oid, sortOperator]
    return all.compactMap { $0 }
  }

  /// Replaces the `usedObjects`.
  package mutating func mapOIDs(_ map: (OID) -> OID) {
    transition.oid = map(transition.oid)
    if let function = finalFunction { finalFunction?.oid = map(function.oid) }
    if let function = combineFunction { combineFunction?.oid = map(function.oid) }
    if let function = inverse { inverse?.oid = map(function.oid) }
    sortOperator = sortOperator.map(map)
  }

  /// Throws 42P13 if the first input would have to become the state, but has another type.
  package func checkInitialValue(inputs: [SQLType], isStrict: Bool) throws {
    guard isStrict, initialValue == nil, inputs.first != stateType else { return }
    if inputs.first == .varchar, stateType == .text { return }
    throw SQLError.invalidRoutine(
      "an aggregate with a strict transition function needs an initial value, unless its state has the type of its input"
    )
  }
}
