/// The hints for the plan of one statement, in the syntax of pg_hint_plan (Docs/SQL/Hints.md).
package struct PlanHints: Sendable {
  /// In the order of their text. No two of them conflict.
  package var list: [PlanHint] = []
  /// One notice for each part of the text that is ignored.
  package var notices: [String] = []

  package init() {}

  /// Returns the notice for a hint that has no effect.
  package static func notice(ignoring hint: String, because reason: String) -> String {
    "hint \(hint) was not followed: \(reason)"
  }
}

package struct PlanHint: Sendable {
  package enum Target: Sendable {
    case scan(alias: String, ScanRule)
    /// Only `Leading` has several rules: one for each of its joins.
    case joins([JoinRule])
  }

  /// As it was written, on one line, and shortened if it is long.
  package let text: String
  package let target: Target
}

package enum ScanMethod: Sendable { case sequential, tid, index, indexOnly, bitmap }

package enum ScanRule: Sendable {
  /// An empty list allows any index.
  case uses(ScanMethod, indexes: [String])
  case avoids(ScanMethod)
  case disables(indexes: [String])
}

/// What a hint says about the join that combines exactly these relations.
package struct JoinRule: Sendable {
  package enum Method: Sendable { case nestedLoop, hash, merge }

  package enum Kind: Sendable {
    case uses(Method)
    case avoids(Method)
    /// The first `outerCount` relations are on one side. If the rule `isDirected`, that is the outer side.
    case splits(outerCount: Int, isDirected: Bool)
    /// The estimate becomes `estimate * factor + addend`. Both numbers are finite.
    case rows(factor: Double, addend: Double)
  }

  /// From 2 to 64 different aliases.
  package let aliases: [String]
  package let kind: Kind

  /// Whether the plan must have this join.
  package var demandsJoin: Bool {
    switch kind {
    case .uses, .splits: true
    case .avoids, .rows: false
    }
  }
}
