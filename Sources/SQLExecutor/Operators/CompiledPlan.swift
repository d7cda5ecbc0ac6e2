import FSSQLPlanner

/// An instance of a plan, which runs one execution at a time.
package final class CompiledPlan {
  package let statement: StatementPlan
  /// False while an `Execution` of this instance exists.
  package internal(set) var isIdle = true
  /// An estimate of the memory of the idle instance, apart from `statement`, in bytes.
  package var byteCount: Int { 256 }

  /// The environment is used only to check for interruptions, and is not retained.
  package init(_ statement: StatementPlan, _ environment: any ExecutionEnvironment) throws {
    try environment.checkInterruptOccasionally()
    self.statement = statement
  }
}

/// Rows that come from outside the plan, such as those of COPY FROM.
package protocol BatchSource: AnyObject {
  /// Returns up to `wanted` rows, or nil at the end.
  func read(wanted: Int) throws -> Batch?
}
