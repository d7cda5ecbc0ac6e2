extension JSONB {
  /// Returns a document after `document[…]… = value`. Each subscript is an integer or a text. A missing container is created, and an
  /// array is padded with nulls. Throws 22023 or 22P02.
  package static func assigning(_ value: JSONB, at path: ArraySlice<Datum>, in document: JSONB?) throws -> JSONB {
    try assigning(value, at: path, in: document, isRoot: true)
  }

  private static func assigning(_ value: JSONB, at path: ArraySlice<Datum>, in document: JSONB?, isRoot: Bool) throws
    -> JSONB
  {
    guard let step = path.first else { return value }
    try StackGuard.check()
    let key = if case .int(let number) = step { Array(String(number).utf8) } else { step.bytes }
    let index = Int32(String(utf8: key)).map(Int.init)
    switch document ?? (index == nil ? .object([]) : .array([])) {
    case .object(let members):
      let new = try assigning(value, at: path.dropFirst(), in: document?[key: key], isRoot: false)
      return JSONB(members: members + [(key, new)])
    case .array(var elements):
      guard let index else {
        throw SQLError(.invalidTextRepresentation, "path element is not an integer: \"\(String(utf8: key))\"")
      }
      let new = try assigning(value, at: path.dropFirst(), in: elements.element(wrapping: index), isRoot: false)
      if let position = elements.position(wrapping: index) {
        elements[position] = new
        return .array(elements)
      }
      // As in PostgreSQL, any negative subscript means the only element of a nested array that is being created.
      if index < 0, !isRoot, case .none = document { return .array([new]) }
      guard index >= 0 else { throw SQLError.invalidParameter("path element is out of range: \(index)") }
      try SQLLimits.checkArrayLength(index + 1)
      try SQLLimits.checkMemory(new.byteCount + index * MemoryLayout<JSONB>.stride)
      elements.append(contentsOf: repeatElement(.null, count: index - elements.count))
      return .array(elements + [new])
    default: throw SQLError.invalidParameter("cannot replace existing key, because its value is a scalar")
    }
  }
}
