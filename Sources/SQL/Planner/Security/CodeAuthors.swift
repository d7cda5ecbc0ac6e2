import FSSQLCatalog
import FSSQLTypes

/// A role that has chosen a call or a read in a stored definition.
package enum CodeAuthor: Equatable, Sendable {
  case role(String)
  /// The author of a trigger that was created before cluster version 4: any role that had the privilege TRIGGER.
  case unrecorded

  static var administrator: CodeAuthor { .role(Role.administratorName) }
}

/// Something that code does with the rights of the current role.
package enum CodeUse: Sendable {
  case routine(RoutineDescriptor)
  /// A built-in function that has an effect, runs a query, or lists what the current role can see.
  case builtIn(name: String)
  /// `nextval`, which is harmless if the author may use the sequence too.
  case sequence(OID)
  /// A view or a policy reads a system table, or reads with the privileges of the current role.
  case read
}
