/// A parameter from a client that does not know its type, which is inferred from the statement.
package enum UntypedParameter: Equatable, Sendable {
  case null
  /// The text form of a value.
  case text([UInt8])
  /// A JSON value. It is passed unchanged to a `json` or `jsonb` parameter. Otherwise a string stands for its contents, an
  /// array for an SQL array, and an object for a composite value or an `hstore`.
  case json([UInt8])
}
