import FSSQLCatalog
import FSSQLTypes

// What was resolved when a definition was stored: its constants, the objects that they name, and fields.

extension Binder {
  /// Nil within the stored definitions that the new one uses.
  var activeRecorder: DefinitionRecorder? { recorder == nil || isInDefinition ? nil : recorder }

  /// Within a view, a policy or a standard body: what the name or the literal at this offset of its text refers to.
  func storedReference(at location: Int) -> ViewDescriptor.Reference? {
    // Operators and casts have negative locations, and so have the expressions that the parser adds.
    guard location >= 0, let view, let position = view.references.firstIndex(where: { $0.location == location }) else {
      return nil
    }
    let stored = view.references[position]
    return stored.oid < TableDescriptor.firstImplicitOID ? stored : names.catalog.rebound(view).references[position]
  }

  /// Returns the value of a definition's literal, or nil if its text has to be read as usual.
  func resolvedValue(of text: [UInt8], at location: Int, as type: SQLType) throws -> Datum? {
    guard isBindingStored else {
      if type.namesObject { return type == .regtype ? nil : storedReference(at: location).map { .integer($0.oid) } }
      return try view?.resolution?.constant(at: location, as: type)
    }
    if type.hasStoredLiterals { return try StoredFormat.parse(TextFormat.hexadecimal(text[...]), as: type) }
    // A stored expression has ranks in place of labels.
    if type.isEnum { return try TextFormat.parse(text, as: .int8, context) }
    guard let element = type.element, element.isEnum else { return nil }
    var array = try TextFormat.parse(text, as: .int8.arrayType(), context).array
    array.elementType = element
    return .array(array)
  }

  /// Returns the object on which a definition depends because of a value of `regproc` or a similar type. Returns nil if the object
  /// is built in, or does not exist.
  func object(_ oid: OID, of type: SQLType) -> OID? {
    let catalog = names.catalog
    switch type {
    case .regtype: return catalog.type(oid)?.dependency
    case .regnamespace: return catalog.schema(oid)?.isBuiltIn == false ? oid : nil
    case _ where oid < 16_384: return nil
    case .regclass: return catalog.relation(oid)?.identity.oid
    case .regproc, .regprocedure: return catalog.routine(oid)?.oid
    default: return catalog.addOn(oid)?.oid
    }
  }

  /// Returns the objects that a constant of a stored expression names.
  func objects(namedBy node: Expression) -> [OID] {
    let type = node.type.element ?? node.type
    guard type.namesObject, let constant = node.constant, !constant.isNull else { return [] }
    let values: [Datum] = node.type.element == nil ? [constant] : constant.array.elements
    return values.filter { !$0.isNull }.compactMap {
      object(OID(truncatingIfNeeded: $0.int), of: type)
    }
  }

  /// Returns the stored form of a default or a generation expression. It keeps its own type, and is converted at each use, unless
  /// that conversion is a user's cast or could be replaced by one.
  package func stored(_ value: Expression, assignedTo type: SQLType) throws -> StoredExpression {
    let isReplaceable = value.type.base.definition != nil && type.category == .string
    guard isReplaceable || UserOperators(self).cast(from: value.type, to: type) != nil else { return try stored(value) }
    return try stored(coerce(value, to: type.base, in: .assignment) ?? value)
  }

  /// Finds a field of a record. A stored expression has the field's id in place of its name, and other definitions have the name
  /// that it had when they were created.
  func position(ofField name: String, in fields: [Field], of type: SQLType) -> Int? {
    guard type.isComposite else { return fields.firstIndex { $0.name === name } }
    if isBindingStored { return fields.firstIndex { String($0.id) == name } }
    guard let stored = view?.resolution?.fields(of: type) else {
      activeRecorder?.note(fieldsOf: type)
      return fields.firstIndex { $0.name === name }
    }
    return stored.first { $0.name === name }.flatMap { old in fields.firstIndex { $0.id == old.id } }
  }
}
