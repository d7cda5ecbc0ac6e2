import FSPrimitives

/// A value during the run of a `ScanProgram`.
struct ScanRegister {
  enum Kind: UInt8 {
    case null
    /// `coefficient` × 10^-`scale`. False and true are 0 and 1.
    case number
    /// `coefficient` has the bits of a double that is not NaN.
    case float
    /// `coefficient` is the length of the cell without its padding.
    case bytes
    /// A value that only the session can interpret.
    case opaque
  }

  private(set) var kind = Kind.null
  private(set) var scale: UInt8 = 0
  private(set) var coefficient: Int64 = 0
  /// The stored form of a column's value.
  private(set) var cell: UnsafeRawBufferPointer?

  static var null: ScanRegister { ScanRegister() }

  private init() {}
  private init(_ coefficient: Int64, scale: UInt8 = 0) {
    (kind, self.coefficient, self.scale) = (.number, coefficient, scale)
  }
  private init(_ truth: Bool) { self.init(truth ? 1 : 0) }

  /// The register refers to the cell's bytes.
  @inline(__always) init(_ cell: UnsafeRawBufferPointer, _ encoding: ScanProgram.Encoding) {
    (kind, self.cell) = (.opaque, cell)
    switch encoding {
    case .opaque: break
    case .integer: if let integer = StoredCell.integer(cell) { (kind, coefficient) = (.number, integer) }
    case .decimal:
      guard let number = StoredCell.smallDecimal(cell), number.scale != ScanResult.nullScale else { break }
      (kind, coefficient, scale) = (.number, number.coefficient, number.scale)
    case .float:
      let value =
        cell.count == 8
        ? Double(bitPattern: cell.bigEndian(0)) : cell.count == 4 ? Double(Float(bitPattern: cell.bigEndian(0))) : .nan
      if !value.isNaN { (kind, coefficient) = (.float, Int64(bitPattern: value.bitPattern)) }
    case .bytes, .padded:
      var count = cell.count
      while encoding == .padded, count > 0, cell[count - 1] == UInt8(ascii: " ") { count -= 1 }
      (kind, coefficient) = (.bytes, Int64(count))
    }
  }

  var isTrue: Bool { kind == .number && coefficient != 0 }
  private var isFalse: Bool { kind == .number && coefficient == 0 }

  /// Returns nil if the result is an error or cannot be computed exactly.
  @inline(__always) func applying(_ opcode: ScanProgram.Opcode, _ other: ScanRegister) -> ScanRegister? {
    switch opcode {
    case .isNull: return ScanRegister(kind == .null)
    case .and where isFalse || other.isFalse: return ScanRegister(false)
    case .or where isTrue || other.isTrue: return ScanRegister(true)
    case .not, .checkInt16, .checkInt32, .require: if kind == .null { return self }
    default: if kind == .null || other.kind == .null { return kind == .opaque || other.kind == .opaque ? nil : .null }
    }
    switch opcode {
    case .equal: return order(other).map { ScanRegister($0 == 0) }
    case .notEqual: return order(other).map { ScanRegister($0 != 0) }
    case .less: return order(other).map { ScanRegister($0 < 0) }
    case .lessOrEqual: return order(other).map { ScanRegister($0 <= 0) }
    case _ where kind != .number: return nil
    case .require: return self
    case .not: return ScanRegister(coefficient == 0)
    case .checkInt16: return Int16(exactly: coefficient) == nil ? nil : self
    case .checkInt32: return Int32(exactly: coefficient) == nil ? nil : self
    case _ where other.kind != .number: return nil
    case .and, .or: return self
    default: return arithmetic(opcode, other)
    }
  }

  @inline(__always) private func arithmetic(_ opcode: ScanProgram.Opcode, _ other: ScanRegister) -> ScanRegister? {
    if opcode == .multiply {
      let (product, overflow) = coefficient.multipliedReportingOverflow(by: other.coefficient)
      return overflow || Int(scale) + Int(other.scale) >= ScanResult.nullScale
        ? nil : ScanRegister(product, scale: scale + other.scale)
    }
    let common = max(scale, other.scale)
    guard let left = coefficient(scale: common), let right = other.coefficient(scale: common) else { return nil }
    let (result, overflow) =
      switch opcode {
      case .add: left.addingReportingOverflow(right)
      case .subtract: left.subtractingReportingOverflow(right)
      case .divide: left.dividedReportingOverflow(by: right)
      default: left.remainderReportingOverflow(dividingBy: right)
      }
    return overflow ? nil : ScanRegister(result, scale: common)
  }

  /// Returns nil if the coefficient would overflow.
  @inline(__always) private func coefficient(scale larger: UInt8) -> Int64? {
    var result = coefficient
    for _ in scale..<larger where result != 0 {
      let (product, overflow) = result.multipliedReportingOverflow(by: 10)
      guard !overflow else { return nil }
      result = product
    }
    return result
  }

  /// Returns a negative number, zero or a positive number.
  @inline(__always) private func order(_ other: ScanRegister) -> Int? {
    func order<T: Comparable>(_ a: T, _ b: T) -> Int { a < b ? -1 : a == b ? 0 : 1 }
    guard kind == other.kind else { return nil }
    switch kind {
    case .number:
      let common = max(scale, other.scale)
      guard let left = coefficient(scale: common), let right = other.coefficient(scale: common) else { return nil }
      return order(left, right)
    case .float: return order(double, other.double)
    case .bytes: return text.order(other.text)
    case .null, .opaque: return nil
    }
  }

  private var double: Double { Double(bitPattern: UInt64(bitPattern: coefficient)) }

  private var text: UnsafeRawBufferPointer {
    guard let cell else { preconditionFailure("only columns and constants have bytes") }
    return cell.part(0, Int(coefficient))
  }
}
