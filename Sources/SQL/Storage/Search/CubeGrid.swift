import FSSQLTypes
import FSSchema
import FSTables

/// The place of a cube in an inverted index (Docs/Decisions/0383). Each cube has one code:
///
///     axes | magnitude | level | lower corner in Z-order
///
/// The first three bytes name a *grid*. Its cubes have the same number of indexed axes, and coordinates and sides of similar size.
/// A grid maps coordinates to integer *positions*, and keeps their order. The Z-order interleaves the bits of the positions (Morton,
/// 1966), so each aligned block of positions is one range of keys.
struct CubeGrid {
  /// The number of leading axes that the code has. They end before the first one whose bounds are NaN.
  let axes: Int
  /// Each coordinate on them is less than `2^(8 × magnitude − 1016)` in size, or is infinite.
  private let magnitude: Int
  /// The number of digits in base 4 of the longest side, in positions.
  private var level = 0

  static let nameBytes = 3
  static let axesMax = 3
  /// Smaller numbers share the first magnitude, because its `scale` must be finite.
  private static let magnitudes: ClosedRange<Int> = 8...255
  private static let levelMax = 30
  /// With seven bits each, these hold 120 bits, and the end of the last range.
  private static let cornerBytes = 18
  /// A search reads at most this many blocks of a grid. With more, it would read fewer entries in vain, but seek more often.
  private static let blocksMax = 64.0

  /// Returns nil unless the untrusted bytes are the name of a grid.
  init?(name: [UInt8]) {
    guard name.count == Self.nameBytes else { return nil }
    axes = Int(name[0]) - 1
    magnitude = Int(name[1])
    level = Int(name[2]) - 1
    guard (0...Self.axesMax).contains(axes), Self.magnitudes.contains(magnitude), (0...Self.levelMax).contains(level)
    else { return nil }
  }

  private init(for sides: [Cube.Side]) {
    var largest = Double.leastNormalMagnitude
    for side in sides { largest = max(largest, abs(Self.finite(side.lower)), abs(Self.finite(side.upper))) }
    axes = sides.count
    magnitude = max((largest.exponent + 1_024) / 8, Self.magnitudes.lowerBound)
    var longest: Int64 = 0
    for side in sides { longest = max(longest, position(of: side.upper) - position(of: side.lower)) }
    level = (65 - longest.leadingZeroBitCount) / 2
  }

  /// No byte is zero, so a stored key has the code unchanged.
  static func code(of cube: Cube) -> [UInt8] {
    let sides = Array(cube.sides.prefix(axesMax).prefix { !$0.lower.isNaN })
    let grid = CubeGrid(for: sides)
    return grid.code(at: grid.interleave(sides.map { grid.position(of: $0.lower) }))
  }

  /// The bits of a position.
  private var bits: Int { axes == Self.axesMax ? 40 : 60 }
  /// The positions in one unit of the coordinates.
  private var scale: Double { Double(sign: .plus, exponent: bits + 1_015 - 8 * magnitude, significand: 1) }
  /// No side has more positions between its ends.
  var reach: Int64 { (1 << Int64(2 * level)) - 1 }
  var lastPosition: Int64 { (1 << Int64(bits)) - 1 }

  private static func finite(_ coordinate: Double) -> Double {
    min(max(coordinate, -Double.greatestFiniteMagnitude), Double.greatestFiniteMagnitude)
  }

  /// The coordinate must not be NaN. The result is in `0...lastPosition` if the grid can have the coordinate, and never far outside.
  func position(of coordinate: Double) -> Int64 {
    let size = lastPosition + 1
    let scaled = (Self.finite(coordinate) * scale).rounded(.down)
    return Int64(min(max(scaled, -Double(size)), Double(size))) + size / 2
  }

  private func interleave(_ positions: [Int64]) -> UInt128 {
    var order: UInt128 = 0
    for bit in (0..<Int64(bits)).reversed() {
      for position in positions { order = order << 1 | UInt128((position >> bit) & 1) }
    }
    return order
  }

  private func code(at order: UInt128) -> [UInt8] {
    var code: [UInt8] = [UInt8(axes + 1), UInt8(magnitude), UInt8(level + 1)]
    for group in (0..<Self.cornerBytes).reversed() {
      code.append(UInt8(truncatingIfNeeded: order >> (7 * group)) | 0x80)
    }
    return code
  }

  /// Returns ascending ranges of keys that have each cube whose lower corner is in a box, and some of the cubes around it. The box has
  /// positions of the grid for each axis. `prefix` precedes the code in each key.
  func keyRanges(covering box: [ClosedRange<Int64>], after prefix: [UInt8]) -> [KeyRange] {
    // The side of a block has 2^shift positions.
    var shift: Int64 = 0
    func blocks(in side: ClosedRange<Int64>) -> ClosedRange<Int64> {
      (side.lowerBound >> shift)...(side.upperBound >> shift)
    }
    while box.reduce(1.0, { $0 * Double(blocks(in: $1).count) }) > Self.blocksMax { shift += 1 }
    var corners: [[Int64]] = [[]]
    for side in box {
      corners = corners.flatMap { (corner: [Int64]) -> [[Int64]] in blocks(in: side).map { corner + [$0 << shift] } }
    }
    let blockLength: UInt128 = 1 << UInt128(Int(shift) * axes)
    var ranges: [KeyRange] = []
    for start in corners.map(interleave).sorted() {
      let range = KeyRange(lower: prefix + code(at: start), upper: prefix + code(at: start + blockLength))
      if ranges.last?.upper == range.lower {
        ranges[ranges.count - 1].upper = range.upper
      } else {
        ranges.append(range)
      }
    }
    return ranges
  }
}

/// Finds the entries of the cubes that can be in a relation to a given one.
package struct CubeSearch {
  /// An operator of `TermScheme.grid`, whose left operand is the indexed cube.
  let symbol: String
  let operand: Cube

  /// Returns ascending ranges of keys in `index`, which are charged to `memory`. `prefix` precedes the code in each key.
  ///
  /// There are thousands of possible grids, but most indexes use one or a few. It finds those by reading the first entry of each. A
  /// serializable transaction validates these reads too, and so notices a new grid.
  func keyRanges(
    in index: TableLayout, after prefix: [UInt8], _ memory: MemoryReservation, _ environment: any StorageEnvironment
  ) throws -> [KeyRange] {
    let reader = RangeReader()
    let block = RowBlock(keepsKeys: true)
    var unread = KeyRange(lower: prefix + [1], upper: prefix + [UInt8(CubeGrid.axesMax + 2)])
    var found: [KeyRange] = []
    while true {
      var ranges = [unread]
      reader.reset()
      reader.begin(&ranges, .ifSerializable, environment.storage)
      repeat {
        try environment.checkInterrupt()
        try reader.read(rowsMax: 1, into: block, environment.storage)
      } while block.count == 0 && !reader.isFinished
      guard block.count > 0 else { return found }

      let name = [UInt8](block.key(at: 0).dropFirst(prefix.count).prefix(CubeGrid.nameBytes))
      guard let grid = CubeGrid(name: name) else { throw index.corruption }
      let covering: [KeyRange] = lowerCorners(in: grid).map { grid.keyRanges(covering: $0, after: prefix) } ?? []
      environment.charge(work: 16 * covering.count)
      try memory.add(covering.count * (2 * prefix.count + 128))
      found += covering
      unread.lower = prefixEnd(prefix + name)
    }
  }

  /// Returns the positions on each axis at which a matching cube can start, or nil if the grid has no such cube.
  private func lowerCorners(in grid: CubeGrid) -> [ClosedRange<Int64>]? {
    var box: [ClosedRange<Int64>] = []
    for axis in 0..<grid.axes {
      let side = operand[axis]
      // NaN rules nothing out, and a cube contains one with fewer dimensions wherever it is on its further axes.
      guard !side.lower.isNaN, symbol != "@>" || axis < operand.dimensions else {
        box.append(0...grid.lastPosition)
        continue
      }
      let lower = grid.position(of: side.lower)
      let upper = grid.position(of: side.upper)
      let (first, last): (Int64, Int64) =
        switch symbol {
        case "<@": (lower, upper)
        case "&&": (lower - grid.reach, upper)
        case "@>": (upper - grid.reach, lower)
        default: (lower, lower)
        }
      guard max(first, 0) <= min(last, grid.lastPosition) else { return nil }
      box.append(max(first, 0)...min(last, grid.lastPosition))
    }
    return box
  }
}
