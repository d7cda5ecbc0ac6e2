import FSEncoding

/// A `point` value (PostgreSQL's manual, section 8.8.1). Its datum has both coordinates in big-endian binary64.
package struct PlanePoint {
  package var x: Double
  package var y: Double

  fileprivate static let byteCount = 16

  package init(x: Double, y: Double) {
    self.x = x
    self.y = y
  }

  package init(_ value: Datum) { self.init(in: value.bytes, at: 0) }

  fileprivate init(in bytes: [UInt8], at offset: Int) {
    x = Double(bitPattern: bytes.withUnsafeBytes { $0.bigEndian(offset, as: UInt64.self) })
    y = Double(bitPattern: bytes.withUnsafeBytes { $0.bigEndian(offset + 8, as: UInt64.self) })
  }

  /// Reads `(x,y)` or `x,y`. Throws 22P02 or 22003.
  init(text: [UInt8]) throws {
    var scanner = TextScanner(text)
    guard let point = try Self.take(from: &scanner), scanner.isAtEnd else { throw SQLError.invalidText(.point, text) }
    self = point
  }

  /// Returns nil after a syntax error.
  fileprivate static func take(from scanner: inout TextScanner) throws -> PlanePoint? {
    let isEnclosed = scanner.take(delimiter: "(")
    guard let x = try scanner.takeCoordinate(), scanner.take(delimiter: ","), let y = try scanner.takeCoordinate(),
      !isEnclosed || scanner.take(delimiter: ")")
    else { return nil }
    return PlanePoint(x: x, y: y)
  }

  package var datum: Datum {
    var bytes: [UInt8] = []
    appendBinary(to: &bytes)
    return .bytes(bytes)
  }

  fileprivate func appendBinary(to out: inout [UInt8]) {
    out.appendBigEndian(x.bitPattern)
    out.appendBigEndian(y.bitPattern)
  }

  func text(extraDigits: Int) -> [UInt8] {
    var text: [UInt8] = []
    text.append(coordinates: [x, y], separator: ",", extraDigits: extraDigits)
    return text
  }

  /// Returns `x` for the subscript 0, `y` for 1, and null for anything else.
  package func coordinate(at subscripts: [Int]) -> Datum {
    subscripts == [0] ? .float(x) : subscripts == [1] ? .float(y) : .null
  }

  /// Returns a point with another coordinate. If either value is null, the point stays as it is. Throws 2202E.
  package static func assigning(_ coordinate: Datum, at subscripts: [Int], in old: Datum) throws -> Datum {
    guard !old.isNull, !coordinate.isNull else { return old }
    var point = PlanePoint(old)
    switch subscripts {
    case [0]: point.x = coordinate.float
    case [1]: point.y = coordinate.float
    default: throw SQLError(.arraySubscriptError, "array subscript out of range", hint: "A point has [0] and [1].")
    }
    return point.datum
  }
}

/// A `polygon` value (PostgreSQL's manual, section 8.8.6). Its datum has the number of vertices in four bytes, which is positive,
/// and then each as a `PlanePoint`.
package struct Polygon {
  private let bytes: [UInt8]

  private static let headerBytes = 4

  package init(_ value: Datum) { bytes = value.bytes }

  /// Reads points that are separated by commas, with or without parentheses around the list. Throws 22P02 or 22003.
  init(text: [UInt8]) throws {
    var scanner = TextScanner(text)
    var inside = scanner
    // A single opening parenthesis encloses the list, as in `(1,2,3,4)`.
    let isEnclosed = inside.take(delimiter: "(") && (inside.next.is("(") || text.count(where: { $0.is("(") }) == 1)
    if isEnclosed { scanner = inside }
    var vertices: [UInt8] = []
    repeat {
      guard let vertex = try PlanePoint.take(from: &scanner) else { throw SQLError.invalidText(.polygon, text) }
      vertex.appendBinary(to: &vertices)
      try SQLLimits.checkLength(vertices.count)
    } while scanner.take(delimiter: ",")
    guard !isEnclosed || scanner.take(delimiter: ")"), scanner.isAtEnd else {
      throw SQLError.invalidText(.polygon, text)
    }
    self.init(vertices: vertices)
  }

  /// Reads untrusted bytes. Throws 22P03.
  init(from reader: inout BinaryReader) throws {
    let count = Int(try reader.read(Int32.self))
    let vertices = reader.readRest()
    guard count > 0, vertices.count == count * PlanePoint.byteCount else { throw BinaryReader.invalid }
    self.init(vertices: vertices)
  }

  private init(vertices: [UInt8]) {
    var header: [UInt8] = []
    header.appendBigEndian(Int32(vertices.count / PlanePoint.byteCount))
    bytes = header + vertices
  }

  var datum: Datum { .bytes(bytes) }
  /// The number of vertices.
  package var count: Int { (bytes.count - Self.headerBytes) / PlanePoint.byteCount }

  package subscript(vertex: Int) -> PlanePoint {
    PlanePoint(in: bytes, at: Self.headerBytes + vertex * PlanePoint.byteCount)
  }

  /// Throws 54000 if the text is too long.
  func text(extraDigits: Int) throws -> [UInt8] {
    var text: [UInt8] = []
    for vertex in 0..<count {
      text.append(vertex == 0 ? UInt8(ascii: "(") : UInt8(ascii: ","))
      text += self[vertex].text(extraDigits: extraDigits)
      try SQLLimits.checkLength(text.count)
    }
    text.append(UInt8(ascii: ")"))
    return text
  }
}
