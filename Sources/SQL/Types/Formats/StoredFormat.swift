import FSEncoding

/// The stored form of composite values, and of arrays of the catalog's types. Docs/Internals/Formats-sql.md has the layout.
///
/// It resembles `BinaryFormat`, but has nothing that ALTER TYPE or a restore can change: a rank in place of a label, an id for each
/// field, and no OID of the catalog.
package enum StoredFormat {
  /// The value must not be null. Throws 42804 if it was made for an incompatible version of the type.
  package static func append(_ value: Datum, as type: SQLType, to out: inout [UInt8]) throws {
    if let fields = type.fields {
      for (field, part) in zip(fields, try value.record.values(for: fields)) where !part.isNull {
        out.appendBigEndian(field.id)
        try appendSized(part, as: field.type, to: &out)
      }
    } else if let element = type.element, element.definition != nil {
      BinaryFormat.appendHeader(of: value.array, element: SQLType.int8.oid, to: &out)
      for part in value.array.elements { try appendSized(part, as: element, to: &out) }
    } else if case .ranges(let list) = value {
      try RangeFormat(type).append(list, to: &out, appendSized: appendSized)
    } else {
      try BinaryFormat.append(value, as: type.isEnum ? .int8 : type, to: &out)
    }
  }

  private static func appendSized(_ value: Datum, as type: SQLType, to out: inout [UInt8]) throws {
    let start = out.count
    out.appendBigEndian(Int32(-1))
    guard !value.isNull else { return }
    try append(value, as: type, to: &out)
    try SQLLimits.checkLength(out.count)
    out.patch(Int32(out.count - start - 4).byteSwapped, at: start)
  }

  /// Parses untrusted bytes. A field that has been added since is null, and one that has been dropped is skipped. Throws 22P03.
  package static func parse(_ bytes: [UInt8], as type: SQLType) throws -> Datum {
    if type.hasRanges { return try RangeFormat(type).parse(binary: bytes, parseBound: parse) }
    var reader = BinaryReader(bytes)
    if let fields = type.fields {
      var values = [Datum](repeating: .null, count: fields.count)
      var position = 0
      while !reader.isAtEnd {
        let id = try reader.read(UInt16.self)
        guard let part = try reader.readSized() else { throw BinaryReader.invalid }
        while position < fields.count, fields[position].id < id { position += 1 }
        guard position < fields.count, fields[position].id == id else { continue }
        values[position] = try parse(part, as: fields[position].type)
      }
      return .record(try Record(fields, values))
    }
    guard let element = type.element, element.definition != nil else {
      return try BinaryFormat.parse(bytes, as: type.isEnum ? .int8 : type)
    }
    let array = try BinaryFormat.array(of: element, from: &reader) { try parse($0, as: element) }
    guard reader.isAtEnd else { throw BinaryReader.invalid }
    return .array(array)
  }
}
