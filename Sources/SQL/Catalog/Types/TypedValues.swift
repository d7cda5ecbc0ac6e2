import FSSQLTypes
import FSSchema

// Conversions between SQL's values and those of typed storage.

extension SQLType {
  package init(_ type: ColumnType) {
    self =
      switch type {
      case .bool: .bool
      case .int64: .int8
      case .float64: .float8
      case .decimal: .numeric
      case .text: .text
      case .bytes: .bytea
      case .timestamp: .timestamptz
      case .uuid: .uuid
      case .json: .json
      }
  }
}

extension Datum {
  package init(_ value: Value) {
    switch value {
    case .null: self = .null
    case .bool(let value): self = .bool(value)
    case .int64(let value): self = .int(value)
    case .float64(let value): self = .float(value)
    case .decimal(let value): self = .numeric(Numeric(value.coefficient, scale: Int(value.scale)))
    case .timestamp(let time): self = .int(time.microseconds - Microseconds.unixEpoch)
    case .text(let bytes), .bytes(let bytes), .uuid(let bytes), .json(let bytes): self = .bytes(bytes)
    }
  }
}

extension Value {
  /// Throws 22003 or 22008 if a column of the row API cannot hold the value.
  package init(_ datum: Datum, as type: ColumnType) throws {
    guard let value = datum.isNull ? .null : Self.convert(datum, type) else {
      throw SQLError(
        type == .timestamp ? .datetimeFieldOverflow : type == .json ? .invalidParameterValue : .numericValueOutOfRange,
        "value is out of range for a column of type \(type.name)",
        detail: type == .json
          ? "The table's typed storage cannot hold a JSON null, or JSON that the row API rejects."
          : "The table's typed storage holds only the values of the row API's types.",
        hint: "Adding a column rewrites the table in the key-value format, which holds all values of SQL.")
    }
    self = value
  }

  private static func convert(_ datum: Datum, _ type: ColumnType) -> Value? {
    switch type {
    case .bool: return .bool(datum.isTrue)
    case .int64: return .int64(datum.int)
    case .float64: return datum.float.isFinite ? .float64(datum.float) : nil
    case .decimal: return Decimal(String(utf8: datum.numeric.normalized.text)).map(Value.decimal)
    case .text: return .text(datum.bytes)
    case .bytes: return .bytes(datum.bytes)
    case .uuid: return .uuid(datum.bytes)
    case .json: return Value(json: datum.bytes)
    case .timestamp:
      let (microseconds, overflow) = datum.int.addingReportingOverflow(Microseconds.unixEpoch)
      return !overflow && DateTime(microseconds: microseconds).isPrintable
        ? .timestamp(DateTime(microseconds: microseconds)) : nil
    }
  }
}
