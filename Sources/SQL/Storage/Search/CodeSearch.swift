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
/// The codes come from the node's cache if possible (`CodeLoader`), and otherwise from the index (`CodeReader`).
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
  /// The loader pays for the codes that the cache does not share.
  private var cached: (codes: CachedCodes, loader: CodeLoader)?

  private static var capacityMax: Int { 1 << 17 }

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
    try memory.resize(to: CodeReader.blockBytes)
    // A candidate usually takes 64 bytes, and the pass holds up to two times its capacity and a copy.
    capacity = min(capacity, Self.capacityMax, max(256, environment.freeMemoryBytes / 1_024))
    if case .none = floor { try consultCache() }
    if let cached { try read(cached.codes) } else { try readEntries() }
    try keepBest()
    capacity *= 8
  }

  private func consultCache() throws {
    let reader = CodeReader(index: index, query: query, usesPrograms: usesPrograms, environment: environment)
    guard let loader = CodeLoader(reader), let codes = try loader.load() else { return }
    cached = (codes, loader)
  }

  private func read(_ cached: CachedCodes) throws {
    for part in cached.parts {
      try environment.checkInterrupt()
      try add(part.segment.codes, except: part.delta?.replaced ?? [], key: part.segment.key(at:))
      if let added = part.delta?.added { try add(added.codes, key: added.key(at:)) }
    }
  }

  private func readEntries() throws {
    let reader = CodeReader(index: index, query: query, usesPrograms: mayAskShards, environment: environment)
    try reader.read(index.wholeRange, wanted: { (floor?.bound ?? -.infinity)...ceiling }) { entries in
      try add(entries.codes(for: query)) { try index.rowKey(ofCodeAt: $0, in: entries) }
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

  /// Adds the candidates among some codes, apart from those at the `omitted` positions.
  private func add(_ codes: CodeBlock, except omitted: [Int] = [], key: (_ position: Int) throws -> RowKey) throws {
    environment.charge(work: codes.byteCount / 64)
    query.computeBounds(of: codes, into: &bounds)
    for position in omitted {
      #if PLANTED_BUGS
        if PlantedBug.rankedScanKeepsReplacedCodes.isPlanted { break }
      #endif
      // NaN fails every comparison.
      bounds[position] = .nan
    }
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

  /// Sorts the candidates by bound and key, and drops those beyond the capacity.
  private func keepBest() throws {
    environment.charge(work: 3 * candidates.count)
    let all = candidates
    // Each word has the rank of a bound, and the position of its candidate.
    var order: [UInt64] = all.indices.map { UInt64(Self.rank(all[$0].bound)) << 32 | UInt64($0) }
    func position(_ word: UInt64) -> Int { Int(word & 0xFFFF_FFFF) }
    order.sort { (a: UInt64, b: UInt64) -> Bool in
      a >> 32 == b >> 32 ? all[position(a)].key < all[position(b)].key : a < b
    }
    candidates = order.prefix(capacity).map { all[position($0)] }
    guard order.count > capacity else { return }
    ceiling = candidates[capacity - 1].bound
    isExhausted = false
    try memory.resize(to: candidates.reduce(CodeReader.blockBytes) { $0 + $1.key.byteCount })
  }

  /// Maps floats to integers in the same order. Adding zero removes the sign of a negative zero.
  private static func rank(_ bound: Float) -> UInt32 {
    let bits = (bound + 0).bitPattern
    return bits >> 31 == 0 ? bits | 1 << 31 : ~bits
  }
}
