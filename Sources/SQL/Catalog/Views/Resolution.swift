import FSSQLTypes

/// What the binder decided for the text of a view, a policy or a standard body, apart from its `references`
/// (Docs/Decisions/0157). Binding the text again repeats these decisions instead of making new ones.
///
/// It is stored as JSON, so renaming a property changes the format.
package struct Resolution: Codable, Sendable {
  /// A built-in type by its name in `pg_type`, or a type of the catalog by its `dependency`, with `_` before it for an array.
  package struct TypeKey: Codable, Hashable, Sendable {
    private var text: String

    package init(_ type: SQLType) {
      text = type.definition.map { (type.isArrayOfDefinition ? "_" : "") + String($0.object) } ?? type.name
    }

    package init(from decoder: any Decoder) throws { text = try String(from: decoder) }
    package func encode(to encoder: any Encoder) throws { try text.encode(to: encoder) }

    /// Nil for a built-in type.
    package var object: OID? { OID(text.drop { $0 == "_" }) }

    fileprivate func mappingOID(_ map: (OID) -> OID) -> TypeKey {
      guard let object else { return self }
      var key = self
      key.text = (text.hasPrefix("_") ? "_" : "") + String(map(object))
      return key
    }
  }

  /// The value of a literal whose text has labels, fields or names that can change.
  package struct Constant: Codable, Sendable {
    /// The offset of the literal in the text, in bytes.
    package var location: Int
    package var type: TypeKey
    /// The value in `StoredFormat`, as hexadecimal digits.
    package var value: String
    /// Whether the value has the OIDs of objects.
    package var hasOIDs: Bool

    package init(location: Int, type: TypeKey, value: String, hasOIDs: Bool) {
      self.location = location
      self.type = type
      self.value = value
      self.hasOIDs = hasOIDs
    }
  }

  /// The function or operator that a name means for arguments of certain types. Exact matches of built-in signatures are not
  /// recorded, because no other signature can take their place.
  package struct Call: Codable, Hashable, Sendable {
    /// For a user's operator, it includes the schema as it was written.
    package var name: String
    package var arguments: [TypeKey]
    /// Exactly one of these is set: the declared parameters of a built-in signature, or the OID of a user's operator.
    package var parameters: [TypeKey]?
    package var userOperator: OID?

    package init(name: String, arguments: [SQLType], parameters: [SQLType]? = nil, userOperator: OID? = nil) {
      self.name = name
      self.arguments = arguments.map(TypeKey.init)
      self.parameters = parameters?.map(TypeKey.init)
      self.userOperator = userOperator
    }

    package static func == (a: Self, b: Self) -> Bool {
      guard a.name === b.name, a.arguments == b.arguments else { return false }
      return a.parameters == b.parameters && a.userOperator == b.userOperator
    }
  }

  /// The fields that a composite type had, if the text selects any of them.
  package struct Composite: Codable, Sendable {
    package var type: TypeKey
    package var fields: [ViewDescriptor.Reference.Column]

    package init(type: TypeKey, fields: [ViewDescriptor.Reference.Column]) {
      self.type = type
      self.fields = fields
    }
  }

  /// Sorted by location.
  package private(set) var constants: [Constant]
  private var calls: [Call]
  private var composites: [Composite]

  package init(constants: [Constant], calls: [Call], composites: [Composite]) {
    self.constants = constants.sorted { $0.location < $1.location }
    self.calls = calls
    self.composites = composites
  }

  /// Returns nil if the literal's text has to be read.
  package func constant(at location: Int, as type: SQLType) throws -> Datum? {
    var first = 0
    var end = constants.count
    while first < end {
      let middle = (first + end) / 2
      if constants[middle].location < location { first = middle + 1 } else { end = middle }
    }
    let candidates = constants[first...].prefix { $0.location == location }
    guard let found = candidates.first(where: { $0.type == TypeKey(type) }) else { return nil }
    return try StoredFormat.parse(TextFormat.hexadecimal(ArraySlice(found.value.utf8)), as: type)
  }

  /// Returns the declared parameters of the built-in signature that was chosen.
  package func signature(of name: String, for arguments: [SQLType]) -> [TypeKey]? {
    calls(of: name, with: arguments).compactMap { $0.parameters }.first
  }

  package func userOperator(_ name: String, for operands: [SQLType]) -> OID? {
    calls(of: name, with: operands).compactMap { $0.userOperator }.first
  }

  private func calls(of name: String, with arguments: [SQLType]) -> [Call] {
    calls.filter { $0.name === name && $0.arguments.elementsEqual(arguments) { $0 == TypeKey($1) } }
  }

  package func fields(of type: SQLType) -> [ViewDescriptor.Reference.Column]? {
    composites.first { $0.type == TypeKey(type.base) }?.fields
  }

  /// Replaces the OIDs for a restore. A constant with OIDs is left out, so that the qualified names in its text apply.
  package mutating func mapOIDs(_ map: (OID) -> OID) {
    constants.removeAll { $0.hasOIDs }
    for (position, constant) in constants.enumerated() { constants[position].type = constant.type.mappingOID(map) }
    for (position, call) in calls.enumerated() {
      calls[position].arguments = call.arguments.map { $0.mappingOID(map) }
      calls[position].userOperator = call.userOperator.map(map)
    }
    for (position, composite) in composites.enumerated() { composites[position].type = composite.type.mappingOID(map) }
  }
}
