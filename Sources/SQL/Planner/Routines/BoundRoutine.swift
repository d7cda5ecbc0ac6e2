import FSSQLCatalog
import FSSQLFunctions
import FSSQLTypes

/// A routine as one call uses it. Plans contain it, so the sessions of a lane share it.
package final class BoundRoutine: Sendable {
  /// An argument as it was written. The arguments of a variadic parameter count as one.
  package struct Argument: Sendable {
    /// The position in the descriptor's `parameters`.
    package let parameter: Int
    package let isNamed: Bool
  }

  /// The routine as the catalog has it.
  package let declared: RoutineDescriptor
  /// The routine with the call's actual types in place of polymorphic ones.
  package let descriptor: RoutineDescriptor
  /// The fields of a result that is a row: the output parameters, the attributes of a composite type, or the call's column
  /// definition list. Empty for a scalar, and for a `record` whose fields the caller does not know.
  package let fields: [Field]
  package let writtenArguments: [Argument]
  /// Set if the call is written as a user-defined operator. The routine may then be a built-in one.
  package let operation: AddOnDescriptor?
  /// The authors of the stored definitions that contain the call. Empty for a call in a statement's own text.
  package let choosers: [CodeAuthor]

  /// The columns of CALL, or nil for a procedure without output parameters.
  package var resultColumns: [ResultColumn]? {
    fields.isEmpty ? nil : fields.map { ResultColumn(name: $0.name, type: $0.type) }
  }

  package init(
    _ descriptor: RoutineDescriptor, declared: RoutineDescriptor? = nil, fields: [Field]? = nil,
    writtenArguments: [Argument] = [], operation: AddOnDescriptor? = nil, chosenBy choosers: [CodeAuthor]
  ) {
    self.declared = declared ?? descriptor
    self.descriptor = descriptor
    self.fields = fields ?? descriptor.resultFields
    self.writtenArguments = writtenArguments
    self.operation = operation
    self.choosers = choosers
  }

  /// Returns the name of a built-in or user-defined function for messages.
  package static func displayName(of function: Function) -> String {
    (function.definition as? BoundRoutine)?.descriptor.name ?? function.name
  }

  /// The optimizer and the executor recognize built-in functions by their names, so the name is one that none of them has.
  func function(aggregate: UserAggregate?, builtIn: Function?, invoker: any RoutineInvoker) -> Function {
    var traits: Function.Traits =
      builtIn?.traits.intersection([.acceptsNull, .checksDomains]) ?? (descriptor.isStrict ? [] : .acceptsNull)
    if descriptor.volatility == .stable { traits.insert(.stable) }
    if descriptor.volatility == .volatile { traits.insert(.volatile) }
    let body: Function.Body
    if let builtIn {
      body = builtIn.body
    } else if let aggregate {
      body = .aggregate { aggregate.makeAccumulator() }
    } else if descriptor.returnsSet {
      body = .rows(fields: []) { call in
        let next = try invoker.values(of: self, call)
        return { try next().map { [$0] } }
      }
    } else {
      body = .scalar { try invoker.value(of: self, $0) }
    }
    return Function(
      "routine \(descriptor.oid)", descriptor.inputTypes, descriptor.result, traits, body, definition: self,
      countsOwnWork: builtIn == nil && aggregate == nil)
  }
}

extension Expression {
  /// Set for the call of a user-defined function.
  package var routine: BoundRoutine? { function?.definition.flatMap { $0 as? BoundRoutine } }
}

/// Runs the bodies of user-defined functions. It has no state, because plans outlive sessions: the session is that of the call.
///
/// `call.values` has one value for each input parameter. Defaults are filled in, variadic arguments are an array, and a strict
/// function is not called with a null. A result is null or has the type `descriptor.result`. A row is a `Datum.record`, with
/// exactly the types of `fields` if there are any. The invoker checks that the current role may execute the function.
package protocol RoutineInvoker: Sendable {
  func value(of routine: BoundRoutine, _ call: Call) throws -> Datum
  /// Calls a set-returning function. The iterator returns one result at a time, and nil after the last.
  func values(of routine: BoundRoutine, _ call: Call) throws -> () throws -> Datum?
  /// Throws 42501 unless the session's authority lets these authors do this with the rights of the current role.
  func check(_ use: CodeUse, chosenBy authors: [CodeAuthor], _ context: any FunctionContext) throws
}
