/// The implementation that matches regular expressions. The two give different results for some patterns (Docs/Decisions/0380).
///
/// The version also selects the other changes of immutable results since release 1.2 (`Binder.keepsThirdVersion`).
package enum PatternVersion: Int, Codable, Sendable {
  /// That of the releases up to 1.2, and of cluster version 3.
  case pcre2 = 1
  /// That which follows PostgreSQL.
  case automaton = 2
}
