import FSSQLTypes

/// A trap that a test has asked for with `PUT /v1/faults`.
package struct InjectedTrap: Equatable, Sendable {
  /// The failed check.
  package enum Kind: String, CaseIterable {
    case precondition, overflow, index
    case fatalError = "fatal-error"
    /// A failed precondition under a `SessionMutex`.
    case lock
    /// A failed precondition in the initializer of a static variable.
    case initializer
  }

  package let site: TrapSite
  package let kind: Kind
  /// Only this owner's sessions are affected.
  package let owner: TrapOwner
  /// The number of times that they pass the site first.
  package var passes: Int
}
