import FSSQLCatalog
import FSSQLTypes
import FSVectors

/// How the values of a column are converted between JSON and their stored cells (`RowCodec`) without a `Datum`.
///
/// A conversion handles only the usual values. It returns false for any other, and so for every invalid one, which `RowTable` then
/// converts or rejects. Both must give the same bytes.
enum CellForm {
  case boolean
  case integer(max: Int64)
  case double
  case real
  /// `numeric` without a modifier.
  case decimal
  /// `numeric(p, s)`. The magnitude of a coefficient is below `bound`.
  case fixedDecimal(scale: UInt8, bound: Int64)
  case text(charactersMax: Int)
  case paddedText(characters: Int)
  case bytes
  case uuid
  case date
  /// The column holds multiples of `microseconds`.
  case timestamp(microseconds: Int64)
  case json
  case jsonb
  case other

  init(_ column: ColumnDescriptor) {
    let modifier = Int(column.modifier)
    switch column.type {
    case _ where column.type.definition != nil: self = .other
    case .bool: self = .boolean
    case .int2: self = .integer(max: Int64(Int16.max))
    case .int4: self = .integer(max: Int64(Int32.max))
    case .int8: self = .integer(max: .max)
    case .float8: self = .double
    case .float4: self = .real
    case .numeric where modifier < 0: self = .decimal
    case .numeric:
      let (precision, scale) = TypeModifier.numeric(column.modifier)
      let bound = ScaledDecimal.powerOfTen(min(precision, ScaledDecimal.scaleMax))
      self = (0...ScaledDecimal.scaleMax).contains(scale) ? .fixedDecimal(scale: UInt8(scale), bound: bound) : .other
    case .bpchar where modifier >= 0: self = .paddedText(characters: modifier - 4)
    case .text, .varchar, .bpchar: self = .text(charactersMax: modifier < 0 ? .max : modifier - 4)
    case .bytea: self = .bytes
    case .uuid: self = .uuid
    case .date: self = .date
    case .timestamp, .timestamptz:
      self = .timestamp(microseconds: modifier < 0 ? 1 : ScaledDecimal.powerOfTen(6 - min(modifier, 6)))
    case .json: self = .json
    case .jsonb: self = .jsonb
    default: self = .other
    }
  }

  /// Removes the zeros at the end of a decimal's fraction, as the row API does.
  static func normalized(_ coefficient: Int64, scale: Int) -> (coefficient: Int64, scale: Int) {
    var result = (coefficient: coefficient, scale: scale)
    while result.scale > 0, result.coefficient % 10 == 0 {
      result.coefficient /= 10
      result.scale -= 1
    }
    return result
  }
}
