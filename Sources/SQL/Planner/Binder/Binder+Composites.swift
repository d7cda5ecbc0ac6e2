import FSSQLCatalog
import FSSQLFunctions
import FSSQLSyntax
import FSSQLTypes

// Casts, domains, and the fields of records.

extension Binder {
  /// Binds `operand::type`.
  func cast(_ operand: Syntax.Expression, to type: SQLType, modifier: Int32, in scope: Scope) throws -> Expression {
    guard case .array(let items) = operand.kind, let element = type.element else {
      return try cast(bind(operand, in: scope), to: type, modifier: modifier)
    }
    let array = try array(items, of: element, modifier: max(modifier, type.baseModifier), in: scope)
    // No array can be cast to `oidvector` or `int2vector`, except for such a constructor.
    let value = array.type == type ? array : Expression(.cast(isExplicit: true), [array], type: type.base)
    return type.isDomain ? try checkingDomains(of: value, as: type) : value
  }

  /// Removes COLLATE from the string literals that a cast converts to types without a collation. They are then read as constants
  /// of those types, and not converted from `text` at run time with the settings of the session that uses the definition.
  func exposingLiterals(_ operand: Syntax.Expression, castTo type: SQLType) throws -> Syntax.Expression {
    var result = operand
    switch operand.kind {
    case .collate(let inner, let name):
      guard Collation(of: type) == nil else { return operand }
      try StackGuard.check()
      result = try exposingLiterals(inner, castTo: type)
      guard case .string = result.kind else { return operand }
      _ = try CollationBinder(self).collation(named: name, at: operand.location)
    case .array(let items):
      guard let element = type.element else { return operand }
      try StackGuard.check()
      result.kind = .array(
        try items.map { (item: Syntax.Expression) -> Syntax.Expression in
          if case .array = item.kind { return try exposingLiterals(item, castTo: type) }
          return try exposingLiterals(item, castTo: element)
        })
    case .row(let items):
      guard let fields = type.base.fields, fields.count == items.count else { return operand }
      try StackGuard.check()
      result.kind = .row(try zip(items, fields).map { try exposingLiterals($0, castTo: $1.type) })
    default: break
    }
    return result
  }

  /// Throws 42846 or 0A000.
  func cast(_ value: Expression, to type: SQLType, modifier: Int32) throws -> Expression {
    guard type != .unknown || value.type == .unknown,
      let result = try coerce(value, to: type, modifier: modifier, in: .explicit)
    else { throw SQLError.noCast(from: value.type, to: type) }
    return result
  }

  /// The part of `coerce` for the types of the catalog.
  func coerceUserType(_ value: Expression, to type: SQLType, modifier: Int32, in castContext: Cast.Context) throws
    -> Expression?
  {
    let isParameter = if case .parameter = value.operation { value.literals == nil } else { false }
    if value.type.oid == type.oid { return value }
    if type == .record, value.type.isComposite { return value }
    if value.isAnonymousRow, type.isComposite {
      let row = try row(value.arguments, as: type.base, in: castContext)
      return type.isDomain ? try checkingDomains(of: row, as: type) : row
    }
    if let row = try RowTypeConversion(self).convert(value, to: type.base) {
      return type.isDomain ? try checkingDomains(of: row, as: type) : row
    }
    // The check applies a domain's modifier as an assignment does, but an explicit cast truncates.
    let needsModifier = type.isDomain && (castContext == .explicit || type == .interval)
    let target = isParameter && value.type == .unknown ? type : type.base
    guard
      let converted = try convert(
        value, to: target, modifier: needsModifier ? type.baseModifier : modifier, in: castContext)
    else { return nil }
    guard castContext == .explicit, converted.type.isDomain, !type.hasDomains else {
      return try checkingDomains(of: converted, as: type)
    }
    return Expression(.cast(isExplicit: true), [converted], type: type)
  }

  // MARK: - Domains

  /// Gives a value a type whose representation it already has.
  func checkingDomains(of value: Expression, as type: SQLType) throws -> Expression {
    guard type.hasDomains else { return value }
    for definition in [type].definitions where !isBindingStored {
      // The statement has to know whether a constraint calls a user's function.
      guard let domain = names.catalog.typeDescriptor(definition.oid) else { continue }
      if domain.checks.contains(where: { !$0.expression.objects.isEmpty }) { _ = try conditions(of: domain) }
    }
    var check = Expression(.domainCheck, [value], type: type)
    check.location = value.location
    if check.declaredCollation != nil { usesCollations = true }
    return check
  }

  /// Returns the condition of each of a domain's checks. The value is the first parameter.
  package func conditions(of domain: TypeDescriptor) throws -> [Expression] {
    let table = domain.asTable
    let ids = newColumns(of: table, alias: "", depth: 0)
    return try domain.checks.map { check in
      try require(bind(check.expression, in: table, columns: ids), toBe: .bool, in: "CHECK").replacing {
        $0.column == nil ? nil : Expression(.parameter(0), type: $0.type, modifier: $0.modifier)
      }
    }
  }

  func domainDefault(of type: SQLType) -> StoredExpression? {
    type.isDomain ? names.catalog.typeDescriptor(type.oid)?.columns.first?.defaultValue : nil
  }

  // MARK: - Records

  private func row(_ values: [Expression], as type: SQLType, in castContext: Cast.Context) throws -> Expression {
    func failure(_ detail: String) -> SQLError {
      SQLError(.cannotCoerce, "cannot cast type record to \(type.displayName)", detail: detail)
    }
    let fields = type.fields ?? []
    guard values.count == fields.count else {
      throw failure("Input has too \(values.count < fields.count ? "few" : "many") columns.")
    }
    let converted = try zip(values, fields).map { (value: Expression, field: Field) -> Expression in
      guard let result = try coerce(value, to: field.type, modifier: field.modifier, in: castContext) else {
        throw failure("Cannot cast type \(value.type.displayName) to \(field.type.displayName) for \"\(field.name)\".")
      }
      return result
    }
    var row = Expression(.row, converted, type: type)
    row.fields = fields
    return row
  }

  /// Expands `(record).*`. Throws 42809.
  func fields(of record: Expression) throws -> [Output] {
    guard record.type.isRow else {
      throw SQLError(.wrongObjectType, "type \(record.type.displayName) is not composite")
    }
    guard record.type.isComposite || record.operation == .row || !record.fields.isEmpty else {
      throw SQLError(.wrongObjectType, "record type has not been registered")
    }
    guard let stored = view?.resolution?.fields(of: record.type) else {
      activeRecorder?.note(fieldsOf: record.type)
      return record.recordFields.enumerated().map { Output(name: $1.name, value: field(at: $0, of: record)) }
    }
    return try stored.map { Output(name: $0.name, value: try field(named: $0.name, of: record)) }
  }

  /// Binds `(record).name`. Throws 42703 or 42809.
  package func field(named name: String, of record: Expression) throws -> Expression {
    let type = record.type
    guard type.isRow else {
      throw SQLError(
        .wrongObjectType, "column notation .\(name) applied to type \(type.displayName), which is not a composite type")
    }
    guard let position = position(ofField: name, in: record.recordFields, of: type) else {
      if record.operation == .wholeRow { try SystemColumnNames.reject(asField: name) }
      throw SQLError(
        .undefinedColumn,
        type.isComposite
          ? "column \"\(name)\" not found in data type \(type.displayName)"
          : "could not identify column \"\(name)\" in record data type")
    }
    return field(at: position, of: record)
  }

  func field(at position: Int, of record: Expression) -> Expression {
    if record.isAnonymousRow { return record.arguments[position] }
    if record.operation == .wholeRow { return record.arguments[position + 1] }
    let field = record.recordFields[position]
    if field.collation != nil { usesCollations = true }
    // A field of a composite type has the attribute's collation, not that of the value from which it was made.
    if record.operation == .row, Collation(of: field.type) == nil {
      return record.arguments[position]
    }
    return Expression(.field(position), [record], type: field.type, modifier: field.modifier)
  }

  /// Whether a view's query still has the view's types, after a composite type has changed.
  package func hasDeclaredColumns(_ view: ViewDescriptor) throws -> Bool {
    try query(of: view, depth: 0).outputs.map { try resolvingUnknown($0.value).type } == view.columns.map { $0.type }
  }

  /// Whether two operands need one of the `CheckedComparisons`. A composite value is compared as a whole, so nothing converts its fields.
  func comparisonCanFail(_ left: Expression, _ right: Expression) -> Bool {
    guard left.type.isComposite || right.type.isComposite else { return !left.type.isComparable }
    guard !followsPreviousRelease else { return false }
    guard left.type.isComparable, right.type.isComparable else { return true }
    let own = left.recordFields
    let other = right.recordFields
    return !own.isEmpty && !other.isEmpty && !own.elementsEqual(other, by: CheckedComparisons.areSimilar)
  }

  /// Gives a call of `json_to_record` or a similar function the fields of a column definition list. Returns any other call unchanged.
  func populating(_ call: Expression, _ fields: [Field]) -> Expression {
    guard let function = call.function.flatMap({ JSONRecords.variant(of: $0, returning: fields) }) else { return call }
    var result = Expression(.call(function), call.arguments, type: call.type)
    result.fields = fields
    return result
  }
}

extension Expression {
  /// Whether this is a row constructor that has not been given a composite type.
  var isAnonymousRow: Bool { operation == .row && type == .record }

  /// The condition `IS DISTINCT FROM NULL`, in a form whose text can be bound again even if the type has no equality.
  var distinctFromNull: Expression {
    guard type.isComparable || type.isRow else { return Expression(.isNull(isNegated: true), [self], type: .bool) }
    let test: Operation = type.isComparable ? .isDistinct : .call(CheckedComparisons.isDistinct)
    return Expression(test, [self, Expression(.null, type: type)], type: .bool)
  }

  /// The collation that a domain or an attribute declares for this value.
  var declaredCollation: Collation? {
    switch operation {
    case .domainCheck: type.underlying?.collation
    case .field(let position): arguments[0].recordFields.element(wrapping: position)?.collation
    default: nil
    }
  }
}

extension SQLType {
  /// Whether a stored expression has a constant of this type as `StoredFormat` in hexadecimal, which survives ALTER TYPE.
  var hasStoredLiterals: Bool {
    definition != nil
      && (isComposite || hasRanges || element.map { $0.isComposite || $0.isDomain || $0.hasRanges } == true)
  }
}
