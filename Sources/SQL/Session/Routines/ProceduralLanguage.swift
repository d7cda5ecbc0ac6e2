import FSSQLCatalog
import FSSQLExecutor
import FSSQLPlanner
import FSSQLTypes

/// A language in which the bodies of routines are written.
package protocol ProceduralLanguage: Sendable {
  /// Checks the body for CREATE FUNCTION or CREATE PROCEDURE. Its types may still be polymorphic.
  func validate(_ routine: RoutineDescriptor, _ statements: NestedStatements) throws
  /// Binds the statements of the body without running them. A trigger function has a `site`. An error concerns the whole body.
  func check(_ routine: RoutineDescriptor, at site: TriggerCall.Site?, _ statements: NestedStatements) throws
    -> [RoutineFinding]
  /// The session keeps the result until the catalog changes, and may run it inside itself.
  func compile(_ routine: BoundRoutine, _ statements: NestedStatements) throws -> any CompiledRoutine
  /// Runs the code of DO.
  func run(block code: String, _ statements: NestedStatements) throws
}

/// The body of a routine in one session. `RoutineRunner` has already applied the routine's role and settings.
///
/// A result must have the representation of the routine's result type, and a row the types of `BoundRoutine.fields`.
package protocol CompiledRoutine: AnyObject {
  /// Runs a procedure, or a function that returns no set. There is one argument for each input parameter.
  func call(_ arguments: [Datum], _ statements: NestedStatements) throws -> Datum
  /// Runs a function that returns a set. A row has one value for each of the fields, or one value if there are none.
  func call(_ arguments: [Datum], into rows: RowSpool, _ statements: NestedStatements) throws
  /// Returns a value for each of the site's `columns`, or nil if the function has returned null.
  func fire(_ trigger: TriggerCall, _ statements: NestedStatements) throws -> [Datum]?
}

/// The variables of a running routine, as one of its statements sees them.
package protocol VariableSource: VariableResolver {
  /// Returns nil if the variable no longer has this type or these fields. The statement is then bound again.
  func value(of variable: Variable) throws -> Datum?
}
