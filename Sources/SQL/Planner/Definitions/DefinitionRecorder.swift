import FSEncoding
import FSSQLCatalog
import FSSQLFunctions
import FSSQLSyntax
import FSSQLTypes

/// Collects the binder's decisions while it binds a new view, policy or standard body, and makes the stored form of them
/// (Docs/Decisions/0157).
///
/// - A literal whose meaning depends on settings or on the time is replaced in the text by one that `DefinitionContext` reads as the
///   same value. Every release can read such a text.
/// - Whatever a text cannot express goes into a `Resolution`.
package final class DefinitionRecorder {
  /// The stored form of a definition. Its locations refer to its own text.
  package struct Definition {
    package var text: String
    package var references: [ViewDescriptor.Reference]
    package var resolution: Resolution?
  }

  /// One conversion of a literal. BETWEEN and IN can convert the same literal to several types.
  private struct Reading {
    let text: [UInt8]
    let type: SQLType
    let modifier: Int32
    let value: Datum
  }

  private let context: any PlanningContext
  private let names: NameResolver
  /// By location. Iterated only if followed by a sort.
  private var readings: [Int: [Reading]] = [:]
  private var calls: [Resolution.Call] = []
  /// The elements of `calls`. Never iterated.
  private var knownCalls: Set<Resolution.Call> = []
  private var composites: [Resolution.Composite] = []

  package init(_ context: any PlanningContext, names: NameResolver) {
    self.context = context
    self.names = names
  }

  // MARK: - Decisions

  func note(literal text: [UInt8], at location: Int, readAs type: SQLType, modifier: Int32, value: Datum) {
    guard location >= 0, readings[location]?.contains(where: { $0.type == type && $0.modifier == modifier }) != true
    else { return }
    readings[location, default: []].append(Reading(text: text, type: type, modifier: modifier, value: value))
  }

  func note(_ function: Function, named name: String, for arguments: [SQLType]) {
    guard function.parameters != arguments, !arguments.contains(where: \.isOfImplicitTable) else { return }
    add(Resolution.Call(name: name, arguments: arguments, parameters: function.parameters))
  }

  func note(userOperator oid: OID, named name: String, for operands: [SQLType]) {
    guard !operands.contains(where: \.isOfImplicitTable) else { return }
    add(Resolution.Call(name: name, arguments: operands, userOperator: oid))
  }

  func note(fieldsOf type: SQLType) {
    let key = Resolution.TypeKey(type.base)
    guard let fields = type.fields, !type.isOfImplicitTable, !composites.contains(where: { $0.type == key }) else {
      return
    }
    composites.append(Resolution.Composite(type: key, fields: fields.map { .init(id: $0.id, name: $0.name) }))
  }

  private func add(_ call: Resolution.Call) {
    if knownCalls.insert(call).inserted { calls.append(call) }
  }

  // MARK: - The stored form

  /// `references` are those of the binder for `source`. Throws 0A000 if no single text has all the values of a literal.
  package func definition(of source: String, references: [ViewDescriptor.Reference]) throws -> Definition {
    var editor = LiteralEditor(source)
    var constants: [Resolution.Constant] = []
    var constantTypes: [SQLType] = []
    for (location, list) in readings.sorted(by: { $0.key < $1.key }) {
      try context.checkInterruptOccasionally()
      if list.contains(where: { $0.type.needsFixedText }), case let text = try fixedText(for: list),
        text != list[0].text
      {
        try editor.replaceLiteral(at: location, with: text)
      }
      for reading in list {
        guard let constant = try constant(for: reading, at: editor.newLocation(of: location)) else { continue }
        constants.append(constant)
        if !constantTypes.contains(reading.type) { constantTypes.append(reading.type) }
      }
    }
    var moved = references
    for position in moved.indices { moved[position].location = editor.newLocation(of: moved[position].location) }
    return Definition(
      text: editor.text, references: moved + dependencies(on: constantTypes, beyond: references),
      resolution: Resolution(constants: constants, calls: calls, composites: composites))
  }

  /// A definition depends on the type of a constant, even if its text does not name that type.
  private func dependencies(on types: [SQLType], beyond known: [ViewDescriptor.Reference]) -> [ViewDescriptor.Reference]
  {
    types.compactMap { (type: SQLType) -> ViewDescriptor.Reference? in
      guard let object = type.definition?.object, !known.contains(where: { $0.oid == object && $0.columns == nil })
      else { return nil }
      var reference = ViewDescriptor.Reference(location: -1, oid: object)
      if !(type.element ?? type).isEnum { reference.isArrayType = type.isArrayOfDefinition }
      return reference
    }
  }

  /// Returns a text that has the value of each reading, whenever and by whomever it is read.
  private func fixedText(for list: [Reading]) throws -> [UInt8] {
    let fixed = DefinitionContext(context, names: names)
    // A text that still says `now` or `today` then fails the comparison.
    fixed.transactionTime = 0
    let wanted: [[UInt8]] = try list.map { try TextFormat.format($0.value, as: $0.type, fixed) }
    // With the session's offset, a time is also right as a date and as a time without a zone.
    let local = DefinitionContext(context, names: names)
    local.timeZone = context.timeZone
    let withOffset: [[UInt8]] = try list.map { try TextFormat.format($0.value, as: $0.type, local) }
    for candidate in wanted + withOffset + [list[0].text] {
      let texts: [[UInt8]?] = try list.map { try normalized(candidate, for: $0, fixed) }
      if texts == wanted { return candidate }
    }
    throw SQLError.unsupported(
      "storing the literal \"\(String(utf8: list[0].text))\", which is used with several types,",
      hint: "Cast the literal to one type, or repeat it for each comparison.")
  }

  /// Returns nil if the text is not valid for the type.
  private func normalized(_ text: [UInt8], for reading: Reading, _ fixed: DefinitionContext) throws -> [UInt8]? {
    do {
      let value = try TextFormat.parse(text, as: reading.type, modifier: reading.modifier, fixed)
      return try TextFormat.format(value, as: reading.type, fixed)
    } catch let error as SQLError where error.isDataException || error.state.code.hasPrefix("42") {
      return nil
    }
  }

  /// Returns nil if the text is enough. The OIDs of an implicit table differ between clusters, so only its name identifies it.
  private func constant(for reading: Reading, at location: Int) throws -> Resolution.Constant? {
    let type = reading.type
    let hasOIDs = !type.isOID && type.scalarParts.contains { $0.namesObject }
    guard type.definition != nil || hasOIDs, !type.isOfImplicitTable else { return nil }
    if hasOIDs {
      let fixed = DefinitionContext(context, names: names)
      _ = try TextFormat.format(reading.value, as: type, fixed)
      let relations: [OID] = fixed.namedObjects.map { RowTypeOID.relation(of: $0) ?? $0 }
      guard relations.allSatisfy({ $0 < TableDescriptor.firstImplicitOID }) else { return nil }
    }
    var bytes: [UInt8] = []
    try StoredFormat.append(reading.value, as: type, to: &bytes)
    return Resolution.Constant(
      location: location, type: Resolution.TypeKey(type), value: Hex.encode(bytes[...]), hasOIDs: hasOIDs)
  }
}

/// Replaces string literals in a text, from left to right, and maps the offsets of the old text to those of the new one.
private struct LiteralEditor {
  private let source: [UInt8]
  private lazy var tokens = Tokens(source)
  /// The new text for `source[..<copied]`.
  private var edited: [UInt8] = []
  private var copied = 0
  /// For each replacement: the old offset of its end, and how far the text after it has moved.
  private var shifts: [(end: Int, distance: Int)] = []

  init(_ source: String) { self.source = Array(source.utf8) }

  var text: String { String(utf8: edited + source[copied...]) }

  mutating func replaceLiteral(at location: Int, with contents: [UInt8]) throws {
    guard location >= copied, let range = tokens.rangeOfString(at: location) else {
      throw SQLError.unsupported("storing this form of a literal", hint: "Write it as an ordinary string with a cast.")
    }
    edited += source[copied..<location]
    edited += Quoting.standardLiteral(String(utf8: contents)).utf8
    copied = range.upperBound
    shifts.append((copied, edited.count - copied))
  }

  func newLocation(of location: Int) -> Int { location + (shifts.last { $0.end <= location }?.distance ?? 0) }
}

extension SQLType {
  /// Whether the text of a value is the name of an object of the database.
  var namesObject: Bool { isOID && self != .oid && self != .regrole }

  /// The types of the innermost values: elements, bounds and fields. Some may be repeated.
  fileprivate var scalarParts: [SQLType] {
    let types: [SQLType] = [self] + [self].definitions.flatMap { $0.kind.parts.map { $0.type } }
    return types.map { $0.element ?? $0 }.map { $0.rangeSubtype ?? $0 }
  }

  /// Whether settings or the time can change the meaning of a literal. A single name gets a reference instead.
  fileprivate var needsFixedText: Bool {
    !isOID && scalarParts.contains { $0.category == .dateTime || $0.category == .timespan || $0.namesObject }
  }

  fileprivate var isOfImplicitTable: Bool { base.definition?.object ?? 0 >= TableDescriptor.firstImplicitOID }
}
