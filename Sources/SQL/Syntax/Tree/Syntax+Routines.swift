// The statements that define functions and procedures. SQL's term for both is *routine*.

extension Syntax {
  /// A routine as ALTER, DROP, COMMENT and GRANT name it.
  package struct RoutineName: Sendable {
    /// Nil for the keyword ROUTINE, which stands for any kind.
    package var kind: RoutineKind?
    package var name: Name
    /// Nil if there is no list, in which case the name must be unique.
    package var parameters: [RoutineParameter]?
  }

  package enum ParameterType: Sendable {
    case named(TypeName)
    /// `table.column%TYPE`.
    case ofColumn(table: Name, column: String)
  }

  package struct RoutineParameter: Sendable {
    package var name: String?
    /// Nil if no mode was written, which means IN.
    package var mode: ParameterMode?
    package var type: ParameterType
    package var defaultValue: Expression?
  }

  /// A clause that both CREATE and ALTER accept.
  package enum RoutineAttribute: Sendable {
    case volatility(Volatility)
    case strict(Bool)
    case securityDefiner(Bool)
    case leakproof(Bool)
    case parallel(ParallelSafety)
    case cost(Double)
    case rows(Double)
    /// No values mean FROM CURRENT.
    case set(String, values: [String]?)
    /// Nil means all settings.
    case reset(String?)
  }

  package struct Routine: Sendable {
    package var kind: RoutineKind
    package var name: Name
    package var parameters: [RoutineParameter]
    package var result: ParameterType?
    package var returnsSet: Bool
    package var language: String
    /// See `RoutineDescriptor.source`.
    package var source: String
    package var bodyForm: RoutineBodyForm
    package var attributes: [RoutineAttribute]
    package var aggregate: Aggregate?
    /// The options for moving frames, whose names start with M.
    package var movingAggregate: Aggregate?
  }

  /// The options of CREATE AGGREGATE. See `AggregateDescriptor`.
  package struct Aggregate: Sendable {
    package var stateType: ParameterType
    package var transition: Name
    package var finalFunction: Name?
    package var passesInputsToFinal = false
    package var combineFunction: Name?
    package var initialValue: String?
    package var inverse: Name?
    package var stateBytes: Int32?
    package var finalEffect: FinalEffect?
    package var sortOperator: Name?
  }

  package enum RoutineChange: Sendable {
    case attributes([RoutineAttribute])
    case rename(String)
    case setSchema(String)
    case setOwner(RoleName)
    case comment(String?)
  }

  package enum RoutineDefinition: Sendable {
    case create(Routine, replaces: Bool)
    case alter(RoutineName, RoutineChange)
    case drop([RoutineName], ifExists: Bool, cascades: Bool)

    package var tag: String {
      switch self {
      case .create(let routine, _): "CREATE " + routine.kind.rawValue.uppercased()
      case .alter(_, .comment): "COMMENT"
      case .alter(let name, _): "ALTER " + (name.kind?.rawValue.uppercased() ?? "ROUTINE")
      case .drop(let names, _, _): "DROP " + (names.first?.kind?.rawValue.uppercased() ?? "ROUTINE")
      }
    }
  }

  /// A function in FROM, with its column definition list if it has one.
  package struct TableFunction: Sendable {
    package var call: Expression
    package var columns: [(name: String, type: TypeName)] = []
  }
}

// The raw values of the following types are stored in the catalog.

package enum RoutineKind: String, Codable, Sendable { case function, procedure, aggregate }
package enum Volatility: String, Codable, Sendable { case immutable, stable, volatile }
package enum ParallelSafety: String, Codable, Sendable { case safe, restricted, unsafe }

/// What the final function of an aggregate does to the state (FINALFUNC_MODIFY).
package enum FinalEffect: String, Codable, Sendable {
  case readOnly = "read_only"
  case shareable
  case readWrite = "read_write"
}

/// How a body was written: `AS '…'`, `BEGIN ATOMIC … END`, or `RETURN …`.
package enum RoutineBodyForm: String, Codable, Sendable { case string, atomic, expression }

/// The raw values are those of `pg_proc.proargmodes`.
package enum ParameterMode: String, Codable, Sendable {
  case input = "i"
  case output = "o"
  case inputOutput = "b"
  case variadic = "v"
  /// A column of RETURNS TABLE.
  case table = "t"

  package var isInput: Bool { self != .output && self != .table }
  package var isOutput: Bool { self != .input && self != .variadic }
}
