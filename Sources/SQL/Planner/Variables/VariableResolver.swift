import FSSQLTypes

/// A variable of a routine, or a field of one, that a statement uses. It becomes a parameter of the statement's plan.
package struct Variable: Equatable {
  /// These three identify the variable, and have a meaning only for the resolver.
  package var slot: Int
  package var field: String?
  package var position: Int
  package var type: SQLType
  package var modifier: Int32
  /// The fields of a row, if they are known. The binder selects them in `variable.field` and `variable.*`.
  package var fields: [Field]
  package var collation: Collation?

  package init(
    slot: Int, field: String? = nil, position: Int = 0, type: SQLType, modifier: Int32 = -1, fields: [Field] = [],
    collation: Collation? = nil
  ) {
    self.slot = slot
    self.field = field
    self.position = position
    self.type = type
    self.modifier = modifier
    self.fields = fields
    self.collation = collation
  }
}

/// What a name means if it fits both a variable and a column.
package enum NameConflict: Sendable {
  /// It is an error, 42702.
  case error
  case useVariable, useColumn
}

/// Resolves the names of a routine's variables while a statement is bound. It is not retained afterwards.
package protocol VariableResolver: AnyObject {
  var nameConflict: NameConflict { get }

  /// Returns the variable that the first `length` parts of a dotted name denote, or nil. The other parts select its fields.
  /// An error of class 42, such as that of a missing field, is ignored if the name fits a column.
  func variable(named parts: [String]) throws -> (variable: Variable, length: Int)?
  /// Returns the variable `$number`, or nil.
  func variable(number: Int) throws -> Variable?
}
