import FSAPI
import FSEncoding
import FSSchema

/// Converts the message `Value` of Docs/filestore.proto. Each of its field numbers is the raw value of a `ColumnType`.
package enum ProtoValue {
  /// Returns the value for a column. Throws `type-mismatch` if the message has another type or an invalid value.
  static func value(_ message: ProtoMessage, _ type: ColumnType, column: String) throws(Problem) -> Value {
    guard let field = message.which(1...9) else { return .null }
    guard field == type.rawValue else { throw Problem(.typeMismatch, "Column \(column) takes a \(type.name)_value.") }
    guard let value = try value(message, type) else {
      throw Problem(.typeMismatch, "The value of column \(column) is not a valid \(type.name) or is out of range.")
    }
    return value
  }

  private static func value(_ message: ProtoMessage, _ type: ColumnType) throws(Problem) -> Value? {
    let field = Int(type.rawValue)
    switch type {
    case .bool: return .bool(try message.bool(field))
    case .int64: return .int64(try message.signed(field))
    case .float64:
      let number = try message.double(field)
      return number.isFinite ? .float64(number) : nil
    case .timestamp:
      let time = DateTime(microseconds: try message.signed(field))
      return time.isPrintable ? .timestamp(time) : nil
    case .json: return JSONPart(try message.bytes(field)).value(.json)
    case .decimal, .uuid: return try? Value(type, text: message.bytes(field))
    case .text, .bytes:
      let bytes = try message.bytes(field)
      guard bytes.count <= TableLimits.rowBytesMax else {
        throw Problem(.tooLarge, "The row exceeds the limit of \(TableLimits.rowBytesMax) bytes.")
      }
      return type == .bytes ? .bytes(Array(bytes)) : .string(try message.string(field, bytesMax: .max))
    }
  }

  package static func message(_ value: Value) -> ProtoWriter {
    let field = Int(value.type?.rawValue ?? 0)
    var message = ProtoWriter()
    switch value {
    case .null: break
    case .bool(let value): message.add(field, bool: value)
    case .int64(let value): message.add(field, signed: value)
    case .float64(let value): message.add(field, double: value)
    case .timestamp(let time): message.add(field, signed: time.microseconds)
    case .text(let bytes), .bytes(let bytes), .json(let bytes): message.add(field, bytes: bytes)
    case .decimal, .uuid: message.add(field, bytes: value.plainText)
    }
    return message
  }
}
