import FSAPI
import FSPrimitives
import FSSQLTypes
import FSSchema
import FSTables
import FSVectors

/// Returns the row keys of an approximate index by ascending lower bound of their distance from a query, and ties by key
/// (Docs/Decisions/0234).
///
/// One *pass* reads all codes, and keeps the best candidates: whenever it has twice as many as it needs, it drops the worse half and
/// lowers its `ceiling`. If the consumer uses them up, the next pass continues after the last one. So every key is returned once, and the
/// memory does not depend on the size of the table.
///
/// Blocks of entries are read directly if possible. Otherwise the shards compute the bounds too, and return only the entries below the
/// ceiling. An index that has not changed since earlier searches need not be read at all (`CodeCache`).
package final class CodeSearch {
  private struct Candidate {
    let bound: Float
    let key: RowKey
  }

  private let index: TableLayout
  private let query: CodeQuery
  private let usesPrograms: Bool
  private let environment: any StorageEnvironment
  private let memory: MemoryReservation
  private let block = RowBlock(keepsKeys: false)
  private var bounds: [Float] = []

  /// The number of candidates that the next pass keeps.
  private var capacity: Int
  /// Sorted after a pass. Those from `next` on have not been returned.
  private var candidates: [Candidate] = []
  private var next = 0
  /// The greatest bound that the pass accepts. A pass that keeps its first ceiling has found all candidates that will ever be wanted.
  private var ceiling = Float.infinity
  private var isExhausted = false
  /// The last candidate of the previous pass.
  private var floor: Candidate?
  private var cached: CachedCodes?
  /// Set while the first pass collects all codes for the cache.
  private var copy: CachedCodes.Builder?

  private static var capacityMax: Int { 1 << 17 }
  private static var blockRows: Int { 4_000 }
  /// The block with its words, its codes and its bounds.
  private static var blockBytes: Int { 1 << 20 }

  /// `candidates` is the size of the first pass.
  package init(
    in index: TableLayout, for query: CodeQuery, candidates: Int, usesPrograms: Bool,
    _ environment: any StorageEnvironment
  ) {
    self.index = index
    self.query = query
    self.usesPrograms = usesPrograms
    self.environment = environment
    memory = MemoryReservation(environment.memory)
    capacity = candidates
  }

  /// Returns up to `count` further keys whose bounds do not exceed a distance, or none at the end. The distance must not grow from one
  /// call to the next. Throws 53200.
  package func next(_ count: Int, through distance: Double) throws -> [RowKey] {
    if next == candidates.count, !isExhausted, Double(candidates.last?.bound ?? -.infinity) <= distance {
      try makePass(through: Float(distance))
    }
    let taken = candidates[next...].prefix(count).prefix { Double($0.bound) <= distance }
    next += taken.count
    return taken.map { $0.key }
  }

  // MARK: - Passes

  private func makePass(through distance: Float) throws {
    floor = candidates.last
    candidates = []
    next = 0
    ceiling = distance
    isExhausted = true
    try memory.resize(to: Self.blockBytes)
    // A candidate usually takes 64 bytes, and the pass holds up to two times its capacity and a copy.
    capacity = min(capacity, Self.capacityMax, max(256, environment.freeMemoryBytes / 1_024))
    if case .none = floor { try consultCache() }
    if let cached { try read(cached) } else { try readEntries() }
    try keepBest()
    capacity *= 8
  }

  /// Finds the codes in the cache, or prepares to add them.
  private func consultCache() throws {
    switch try environment.codeCache.find(index, environment) {
    case .codes(let codes)?: cached = codes
    case .unchanged?: copy = CachedCodes.Builder(bytesMax: environment.codeCache.capacity, environment.memory)
    case .tooLarge?, nil: break
    }
  }

  private func read(_ cached: CachedCodes) throws {
    for segment in cached.segments {
      try environment.checkInterrupt()
      try add(segment.codes, key: segment.key(at:))
    }
  }

  private func readEntries() throws {
    let storage = environment.storage
    let reader = RangeReader()
    var ranges = [index.wholeRange]
    reader.begin(&ranges, .ifSerializable, storage)
    while !reader.isFinished {
      try environment.checkInterrupt()
      if try reader.readDirectly(rowsMax: Self.blockRows, into: block, storage) {
        try add(block.rows)
      } else if mayAskShards {
        try readInShards(reader.current)
        reader.advance(to: nil)
      } else {
        try reader.request(rowsMax: SQLLimits.batchRowsMax, into: block, storage)
        try add(block.rows)
      }
    }
    if let complete = copy.take() {
      environment.codeCache.add(complete, of: index, environment)
    } else {
      environment.codeCache.noteRead(of: index, environment)
    }
  }

  /// A program sees only committed rows.
  private var mayAskShards: Bool {
    guard usesPrograms, !index.stored.id.isTemporary else { return false }
    #if PLANTED_BUGS
      if PlantedBug.rankedScanIgnoresOwnWrites.isPlanted { return true }
    #endif
    return !environment.storage.hasWritten(to: index.stored.id)
  }

  private func readInShards(_ range: KeyRange) throws {
    func program() -> ScanProgram {
      let greatest: Float = copy == nil ? ceiling : .infinity
      return ScanProgram(selectingCodesOf: query, within: (floor?.bound ?? -.infinity)...greatest)
    }
    guard let cells = CellLocator(.wholeRows, columns: program().columns, in: index.stored) else {
      throw index.corruption
    }
    let shards = ShardScan(program(), on: range, isReadToEnd: false, index, environment)
    while shards.hasSeveralParts || shards.rest != nil {
      shards.program = program()
      guard cells.locate(try shards.next(limit: ScanResult.countMax, resultsRead: 0), in: block),
        cells[0].hasOnlyValues
      else { throw index.corruption }
      try add(cells[0])
    }
  }

  private func add(_ entries: CellColumn) throws {
    environment.charge(work: entries.count + block.byteCount / 256)
    let codes = entries.codes(for: query)
    if let copy, try !copy.append(codes, of: entries, in: index) {
      self.copy = nil
      environment.codeCache.note(.tooLarge, of: index, environment)
    }
    try add(codes) { position in
      guard case .value(let entry) = entries[position] else { preconditionFailure("each cell is an entry") }
      return try index.rowKey(ofCode: entry)
    }
  }

  /// Codes arrive in the order of their keys.
  private func add(_ codes: CodeBlock, key: (_ position: Int) throws -> RowKey) throws {
    environment.charge(work: codes.byteCount / 64)
    query.computeBounds(of: codes, into: &bounds)
    let least = floor?.bound ?? -.infinity
    var position = 0
    while let found = firstBound(from: position, least: least) {
      position = found + 1
      let candidate = Candidate(bound: bounds[found], key: try key(found))
      if let floor, candidate.bound == floor.bound, candidate.key <= floor.key { continue }
      try memory.add(candidate.key.byteCount)
      candidates.append(candidate)
      if candidates.count == 2 * capacity { try keepBest() }
    }
  }

  /// Most entries get no further than this loop.
  private func firstBound(from start: Int, least: Float) -> Int? {
    let greatest = ceiling
    return bounds.withUnsafeBufferPointer { (bounds: UnsafeBufferPointer<Float>) -> Int? in
      for position in start..<bounds.count where bounds[position] <= greatest && bounds[position] >= least {
        return position
      }
      return nil
    }
  }

  /// Sorts the candidates stably, and drops those beyond the capacity.
  private func keepBest() throws {
    environment.charge(work: 3 * candidates.count)
    var order: [UInt64] = candidates.indices.map { UInt64(Self.rank(candidates[$0].bound)) << 32 | UInt64($0) }
    order.sort()
    candidates = order.prefix(capacity).map { candidates[Int($0 & 0xFFFF_FFFF)] }
    guard order.count > capacity else { return }
    ceiling = candidates[capacity - 1].bound
    isExhausted = false
    try memory.resize(to: candidates.reduce(Self.blockBytes) { $0 + $1.key.byteCount })
  }

  /// Maps floats to integers in the same order. Adding zero removes the sign of a negative zero.
  private static func rank(_ bound: Float) -> UInt32 {
    let bits = (bound + 0).bitPattern
    return bits >> 31 == 0 ? bits | 1 << 31 : ~bits
  }
}
