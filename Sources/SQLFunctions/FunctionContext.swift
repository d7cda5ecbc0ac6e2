import FSSQLTypes

/// All that a function can use apart from its arguments: the settings, the clock, memory, and the check for interruptions.
///
/// It gives no access to rows or locks. Only the lookups of names and of the cluster version in `TypeContext` can send a
/// request to the node.
package protocol FunctionContext: TypeContext {
  /// The letters of the database on which the session is working.
  var letters: Letters { get }
  /// The start of the client's statement, and the current time, in microseconds since 2000.
  var statementTime: Int64 { get }
  var clockTime: Int64 { get }
  /// The session's share of the node's memory for statements.
  var memory: MemoryAccount { get }
  var regularExpressions: RegularExpressionCache { get }

  func random() -> UInt64
  /// Throws 57014 or 57P01 if the statement has to stop. It counts as work, so it may switch threads (`WorkCounter`).
  func checkInterrupt() throws
  /// Like `checkInterrupt`, for loops whose steps are short. Most calls check nothing.
  func checkInterruptOccasionally() throws
}
