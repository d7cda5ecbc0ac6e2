import FSEncoding

/// A `cube` value: a box with up to 100 dimensions (PostgreSQL's manual, appendix F.10, and Docs/Decisions/0383).
///
/// It keeps two opposite corners as they were given. Equal values can therefore differ: `(1),(2)` equals `(2),(1)`.
@usableFromInline package struct Cube: Sendable {
  /// The coordinates of both corners on one axis.
  package struct Side: Sendable {
    package let first: Double
    package let second: Double

    package init(_ first: Double, _ second: Double) {
      self.first = first
      self.second = second
    }

    // If a coordinate is NaN, both bounds are the second one, as in PostgreSQL.
    package var lower: Double { first < second ? first : second }
    package var upper: Double { first > second ? first : second }
  }

  package let first: [Double]
  /// As long as `first`. Nil if the cube is stored as a point.
  package let second: [Double]?

  package static let dimensionsMax = 100
  /// In the header of the binary form, whose other bits are the number of dimensions.
  private static let pointFlag: UInt32 = 1 << 31

  /// Throws 54000 if there are too many dimensions.
  package init(first: [Double], second: [Double]?) throws {
    precondition(second?.count ?? first.count == first.count, "both corners have the same dimensions")
    try Self.check(dimensions: first.count)
    self.first = first
    self.second = second
  }

  /// The cube is stored as a point if its corners are equal. Throws 54000.
  package init(sides: [Side]) throws {
    let isPoint = sides.allSatisfy { $0.first == $0.second }
    try self.init(first: sides.map { $0.first }, second: isPoint ? nil : sides.map { $0.second })
  }

  package static func check(dimensions: Int) throws {
    guard dimensions > dimensionsMax else { return }
    throw SQLError(.programLimitExceeded, "a cube cannot have more than \(dimensionsMax) dimensions")
  }

  package var dimensions: Int { first.count }
  package var sides: [Side] { first.indices.map { self[$0] } }
  package var isPoint: Bool { second == nil || sides.allSatisfy { $0.first == $0.second } }
  var byteCount: Int { 112 + 16 * dimensions }

  /// Axes count from 0. Beyond its dimensions, a cube is at zero.
  package subscript(axis: Int) -> Side {
    axis < dimensions ? Side(first[axis], second?[axis] ?? first[axis]) : Side(0, 0)
  }

  // MARK: - Order

  /// Orders cubes by their lower bounds, then by their upper bounds, and then by their dimensions.
  func compare(_ other: Cube) -> Int {
    var upperOrder = 0
    for axis in 0..<max(dimensions, other.dimensions) {
      let lowerOrder = Datum.float(self[axis].lower).compare(.float(other[axis].lower))
      guard lowerOrder == 0 else { return lowerOrder }
      upperOrder = upperOrder.or(Datum.float(self[axis].upper).compare(.float(other[axis].upper)))
    }
    return upperOrder.or(dimensions - other.dimensions)
  }

  func isIdentical(to other: Cube) -> Bool { binary == other.binary }

  /// Appends bytes that are ordered as `compare` orders the cubes.
  func appendKey(to out: inout [UInt8]) {
    Self.appendKey(of: sides.map { $0.lower }, to: &out)
    Self.appendKey(of: sides.map { $0.upper }, to: &out)
    out.append(UInt8(dimensions + 2))
  }

  /// The list continues with zeros without end. So only the other numbers are written, each after the count of zeros before it.
  private static func appendKey(of bounds: [Double], to out: inout [UInt8]) {
    var zeros: UInt8 = 0
    for bound in bounds {
      guard bound != 0 else {
        zeros += 1
        continue
      }
      out.append(bound < 0 ? 0x02 + zeros : 0xFD - zeros)
      KeyCodec.append(.float(bound), to: &out)
      zeros = 0
    }
    out.append(0x80)
  }

  // MARK: - Formats

  /// Reads `x,y`, `(x,y)`, `(x,y),(x,y)` or `[(x,y),(x,y)]`, with any number of coordinates. Throws 22P02 or 22003.
  init(text: [UInt8]) throws {
    func invalid(_ detail: String? = nil) -> SQLError {
      var error = SQLError.invalidText(.cube, text)
      error.detail = detail
      return error
    }
    var scanner = TextScanner(text)
    func list() throws -> [Double] {
      var coordinates: [Double] = []
      repeat {
        guard let coordinate = try scanner.takeCoordinate(ifSpelledAs: Self.isCoordinate) else { throw invalid() }
        coordinates.append(coordinate)
        guard coordinates.count <= Self.dimensionsMax else {
          throw invalid("A cube cannot have more than \(Self.dimensionsMax) dimensions.")
        }
      } while scanner.take(delimiter: ",")
      return coordinates
    }
    func corner() throws -> [Double] {
      guard scanner.take(delimiter: "(") else { throw invalid() }
      let coordinates: [Double] = scanner.next.is(")") ? [] : try list()
      guard scanner.take(delimiter: ")") else { throw invalid() }
      return coordinates
    }
    let hasBrackets = scanner.take(delimiter: "[")
    let first = try hasBrackets || scanner.next.is("(") ? corner() : list()
    let second: [Double]? = scanner.take(delimiter: ",") ? try corner() : nil
    guard !hasBrackets || second != nil && scanner.take(delimiter: "]"), scanner.isAtEnd else { throw invalid() }
    guard second?.count ?? first.count == first.count else { throw invalid("The corners have different dimensions.") }
    if let second {
      try self.init(sides: zip(first, second).map { Side($0, $1) })
    } else {
      try self.init(first: first, second: nil)
    }
  }

  /// Unlike `double precision`, a coordinate is never hexadecimal, and NaN has no sign.
  private static func isCoordinate(_ spelling: [UInt8]) -> Bool {
    let text: [UInt8] = spelling.map { $0.lowercased }
    return text.elementsEqual("nan".utf8) || !text.contains { $0.is("x") || $0.is("a") }
  }

  func text(extraDigits: Int) -> [UInt8] {
    var text: [UInt8] = []
    text.append(coordinates: first, separator: ", ", extraDigits: extraDigits)
    guard let second, !isPoint else { return text }
    text.append(UInt8(ascii: ","))
    text.append(coordinates: second, separator: ", ", extraDigits: extraDigits)
    return text
  }

  /// Reads untrusted bytes. Throws 22P03 or 54000.
  init(from reader: inout BinaryReader) throws {
    let header = try reader.read(UInt32.self)
    let dimensions = Int(header & ~Self.pointFlag)
    try Self.check(dimensions: dimensions)
    var coordinates: [Double] = []
    let isPoint = header & Self.pointFlag != 0
    for _ in 0..<(isPoint ? dimensions : 2 * dimensions) {
      coordinates.append(Double(bitPattern: try reader.read(UInt64.self)))
    }
    try self.init(first: Array(coordinates[..<dimensions]), second: isPoint ? nil : Array(coordinates[dimensions...]))
  }

  package var binary: [UInt8] {
    var bytes: [UInt8] = []
    bytes.appendBigEndian(UInt32(dimensions) | (second == nil ? Self.pointFlag : 0))
    for coordinate in first + (second ?? []) { bytes.appendBigEndian(coordinate.bitPattern) }
    return bytes
  }
}
