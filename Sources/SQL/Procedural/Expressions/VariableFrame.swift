import FSSQLPlanner
import FSSQLSession
import FSSQLStorage
import FSSQLTypes

/// The values of the variables of one call. It also counts the call's work and memory.
final class VariableFrame {
  private struct Slot {
    var value = Datum.null
    /// The size of a large value, and otherwise 0.
    var bytes = 0
    /// What the call has reserved for it. An array that grows reserves ahead.
    var reservedBytes = 0
    /// For a composite variable or an assigned record: the fields of the value, even while it is null.
    var shape: RowShape?
  }

  let nested: NestedStatements
  let nameConflict: NameConflict
  /// An array would be retained for each read, and tested for uniqueness for each write.
  private let slots: UnsafeMutableBufferPointer<Slot>
  private let memory: MemoryReservation
  /// The part of `memory` for the large values that the current statement has computed.
  private var intermediateBytes = 0
  private var uncheckedWork = 0
  /// It shrinks once the call has seen a large value, on which one step can take long.
  private var uncheckedWorkMax = 256
  private var largestBytes = 0

  /// An estimate of a call's share of the stack.
  private static let callBytes = 4 << 10
  private static let growthBytes = 1 << 10

  init(_ header: ProceduralBody.Header, _ nested: NestedStatements) throws {
    let bytes = Self.callBytes + header.variables.count * SQLLimits.smallValueBytes
    memory = try MemoryReservation(nested.session.memory, bytes: bytes)
    self.nested = nested
    nameConflict = header.nameConflict
    slots = .allocate(capacity: header.variables.count)
    slots.initialize(repeating: Slot())
    for variable in header.composites { slots[variable.slot].shape = variable.shape }
    // A short call may end before it has counted enough for a check, and a recursion can consist of such calls.
    uncheckedWork = 32 + header.variables.count
    try checkInterrupt()
  }

  deinit { slots.deinitialize().deallocate() }

  var context: StatementContext { nested.session.statement }

  // MARK: - Variables

  @inline(__always) subscript(slot: Int) -> Datum { slots[slot].value }
  @inline(__always) func shape(at slot: Int) -> RowShape? { slots[slot].shape }

  func read(_ variable: LocalVariable) -> TypedDatum {
    TypedDatum(self[variable.slot], shape(at: variable.slot)?.type ?? variable.declared.type)
  }

  /// Throws 55000 for a record that has no fields yet.
  func requireShape(of variable: LocalVariable) throws -> RowShape {
    guard let shape = shape(at: variable.slot) else {
      throw SQLError(.objectNotInPrerequisiteState, "record \"\(variable.name)\" is not assigned yet")
    }
    return shape
  }

  /// Stores a value that has the variable's type, or the current shape of a record. Throws 22004 or 53200.
  @inline(__always) func store(_ value: Datum, in variable: LocalVariable) throws {
    if variable.isNotNull || !value.isScalar || slots[variable.slot].bytes > 0 { try admit(value, to: variable) }
    slots[variable.slot].value = value
  }

  func store(_ value: Datum, shape: RowShape?, in record: LocalVariable) throws {
    try store(value, in: record)
    slots[record.slot].shape = shape
  }

  private func admit(_ value: Datum, to variable: LocalVariable) throws {
    guard !variable.isNotNull || !value.isNull else {
      throw SQLError(
        .nullValueNotAllowed, "null value cannot be assigned to variable \"\(variable.name)\" declared NOT NULL")
    }
    try resize(variable.slot, to: value.byteCount)
  }

  private func resize(_ slot: Int, to size: Int) throws {
    let bytes = size > SQLLimits.smallValueBytes ? size : 0
    guard bytes != slots[slot].bytes else { return }
    releaseIntermediates()
    try noteLargeValue(bytes: bytes)
    try memory.resize(to: memory.bytes + bytes - slots[slot].reservedBytes)
    slots[slot].reservedBytes = bytes
    slots[slot].bytes = bytes
  }

  /// Replaces or appends an element of an array with one dimension in place, so that filling an array takes linear time.
  /// Returns false if the array is small or the assignment is of another kind. A nil index appends.
  func replaceElement(of variable: LocalVariable, at index: Int?, with element: Datum) throws -> Bool {
    let slot = variable.slot
    guard slots[slot].bytes > 0, let (position, oldBytes) = locateElement(at: index, in: slot) else { return false }
    let bytes = slots[slot].bytes + element.byteCount - oldBytes
    if bytes > slots[slot].reservedBytes { try resize(slot, to: bytes + Self.growthBytes) }
    slots[slot].bytes = bytes
    var array = takeArray(from: slot)
    defer { slots[slot].value = .array(array) }
    let offset = position - array.lowerBound
    if offset < array.elements.count {
      array.elements[offset] = element
    } else {
      try array.append(element)
    }
    return true
  }

  // These are separate functions so that no other reference to the elements outlives them.
  @inline(never) private func takeArray(from slot: Int) -> SQLArray { exchange(&slots[slot].value, with: .null).array }
  @inline(never) private func locateElement(at index: Int?, in slot: Int) -> (index: Int, bytes: Int)? {
    guard case .array(let array) = slots[slot].value, array.inner.isEmpty else { return nil }
    let end = array.lowerBound + array.elements.count
    guard let index, index != end else { return (end, 0) }
    return index >= array.lowerBound && index < end ? (index, array.elements[index - array.lowerBound].byteCount) : nil
  }

  // MARK: - Work and memory

  /// Counts work that is about to be done. Throws 57014 if the statement has to stop.
  @inline(__always) func count(work: Int) throws {
    uncheckedWork &+= work
    if uncheckedWork > uncheckedWorkMax { try checkInterrupt() }
  }

  /// After an interruption the work stays unchecked, so a handler that catches the error cannot run on.
  @inline(never) private func checkInterrupt() throws {
    nested.session.charge(work: uncheckedWork)
    try nested.session.checkInterrupt()
    uncheckedWork = 0
  }

  /// Pays for a computed value until `releaseIntermediates`. Throws 53200 or 54000.
  @inline(__always) func counting(_ value: Datum) throws -> Datum {
    if !value.isScalar { try hold(bytes: value.byteCount) }
    return value
  }

  private func hold(bytes: Int) throws {
    guard bytes > SQLLimits.smallValueBytes else { return }
    try noteLargeValue(bytes: bytes)
    try memory.add(bytes)
    intermediateBytes += bytes
    try checkInterrupt()
  }

  private func noteLargeValue(bytes: Int) throws {
    nested.session.noteValue(bytes: bytes)
    largestBytes = max(largestBytes, bytes)
    uncheckedWorkMax = StatementTimer.uncheckedWorkMax(valueBytes: largestBytes)
    try SQLLimits.checkMemory(bytes)
    nested.session.memory.releaseTransient()
  }

  @inline(__always) func releaseIntermediates() {
    guard intermediateBytes > 0 else { return }
    memory.shrink(to: memory.bytes - intermediateBytes)
    intermediateBytes = 0
  }

  // MARK: - Parameters

  /// Returns the value for a parameter of bound SQL. `matches` must hold for it.
  func value(of parameter: Variable) -> Datum {
    let value = self[parameter.slot]
    return parameter.field == nil || value.isNull ? value : value.record.values[parameter.position]
  }

  /// Whether a variable still has the fields with which it was bound.
  func matches(_ parameter: Variable) -> Bool {
    guard let shape = shape(at: parameter.slot) else {
      return parameter.field == nil && parameter.fields.isEmpty
    }
    guard let name = parameter.field else {
      return shape.type.oid == parameter.type.oid && shape.fields == parameter.fields
    }
    guard parameter.position < shape.fields.count else { return false }
    let field = shape.fields[parameter.position]
    return field.type.oid == parameter.type.oid && field.modifier == parameter.modifier && field.name === name
  }
}

/// The variables of a call as one piece of its SQL sees them.
final class VisibleVariables: VariableSource {
  private let names: VariableNames
  private let frame: VariableFrame
  /// If not nil, collects the parameters that the statement reads.
  var used: [Variable]?

  init(_ names: VariableNames, _ frame: VariableFrame) {
    self.names = names
    self.frame = frame
  }

  var nameConflict: NameConflict { frame.nameConflict }

  func variable(named parts: [String]) throws -> (variable: Variable, length: Int)? {
    guard !parts.isEmpty, let (local, fields) = names.resolve(parts) else { return nil }
    let length = parts.count - fields.count
    guard let name = fields.first else {
      let shape = frame.shape(at: local.slot)
      let whole = Variable(
        slot: local.slot, type: shape?.type ?? local.declared.type, modifier: local.declared.modifier,
        fields: shape?.fields ?? [], collation: local.collation)
      return (whole, length)
    }
    let shape = try frame.requireShape(of: local)
    let position = try shape.position(of: name, in: local)
    let field = shape.fields[position]
    let part = Variable(
      slot: local.slot, field: name, position: position, type: field.type, modifier: field.modifier,
      fields: field.type.fields ?? [], collation: field.collation)
    return (part, length + 1)
  }

  func variable(number: Int) throws -> Variable? { try variable(named: ["$\(number)"])?.variable }

  func value(of variable: Variable) -> Datum? {
    guard frame.matches(variable) else { return nil }
    if used?.contains(variable) == false { used?.append(variable) }
    return frame.value(of: variable)
  }
}
