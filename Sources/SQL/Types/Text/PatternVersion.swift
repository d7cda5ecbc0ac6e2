/// The implementation that matches regular expressions. The two give different results for some patterns (Docs/Decisions/0380).
package enum PatternVersion: Int, Codable, Sendable {
  /// That of the releases up to 1.2, and of cluster version 3.
  case pcre2 = 1
  /// That which follows PostgreSQL.
  case automaton = 2
}
