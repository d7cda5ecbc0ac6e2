import FSEncoding

extension JSONB {
  /// Returns a document after `document[…]… = value`. Each subscript is an integer or a text. A missing container is created, and an
  /// array is padded with nulls. Throws 22023 or 22P02.
  package static func assigning(_ value: JSONB, at path: ArraySlice<Datum>, in document: JSONB?) throws -> Datum {
    let result = try build { builder in
      guard let document else { return try builder.append(nil, assigning: value, at: path, isRoot: true) }
      try document.withView { try builder.append($0, assigning: value, at: path, isRoot: true) }
    }
    return .jsonb(result)
  }
}

extension JSONBBuilder {
  fileprivate mutating func append(_ old: JSONBView?, assigning value: JSONB, at path: ArraySlice<Datum>, isRoot: Bool)
    throws
  {
    guard let step = path.first else { return append(value) }
    try StackGuard.check()
    let key = if case .int(let number) = step { Array(String(number).utf8) } else { step.bytes }
    let index = key.withBytes(DocumentPart.arrayIndex)
    let kind = old?.kind ?? (index == nil ? .object : .array)
    guard !kind.isScalar else {
      throw SQLError.invalidParameter("cannot replace existing key, because its value is a scalar")
    }
    let count = old?.count ?? 0
    let position: Int
    if kind == .object {
      position = key.withBytes { old?.position(ofKey: $0) } ?? count
    } else if let index {
      // As in PostgreSQL, any negative subscript means the only element of a nested array that is being created.
      position = index >= 0 ? index : old == nil && !isRoot ? 0 : index + count
      guard position >= 0 else { throw SQLError.invalidParameter("path element is out of range: \(index)") }
      if position >= count { try SQLLimits.checkArrayLength(position + 1) }
    } else {
      throw SQLError(.invalidTextRepresentation, "path element is not an integer: \"\(String(utf8: key))\"")
    }
    let container = begin(kind)
    if let old { try append(0..<min(position, count), of: old) }
    for _ in count..<max(position, count) { appendNull() }
    try checkSize()
    if kind == .object { append(key: key) }
    try append(position < count ? old?[position] : nil, assigning: value, at: path.dropFirst(), isRoot: false)
    if let old, position < count { try append(position + 1..<count, of: old) }
    try end(container)
  }
}
