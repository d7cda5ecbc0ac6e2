import FSEncoding
import FSSQLCatalog
import FSSQLTypes

/// The state of a `TableCheck`. Its size depends on the table's definition, and not on its rows.
struct TableProgress: Codable {
  /// Each phase scans one range. An index is named by its position among the table's.
  enum Phase: Codable {
    case start
    /// Checks each row, and adds its expected entries to the digests.
    case rows
    /// Subtracts the stored entries of an index from its digest.
    case entries(Int)
    /// If the digest is not zero: looks up the expected entries, and then the rows of the stored entries.
    case missingEntries(Int)
    case extraEntries(Int)
    /// Subtracts the stored chunks of large values from their digest.
    case chunks
    case finished
  }

  var phase = Phase.start
  /// The key at which the phase continues, without the prefix of its stored table.
  var position: [UInt8] = []
  /// One for each secondary index.
  var digests: [EntryDigest]
  /// The number of chunks to which rows point less the number that are stored, and the same for the hashes of their keys.
  var chunkBalance = 0
  var chunkDigest: UInt64 = 0
  var hasUnreadableRows = false
  var extremes: [SequenceCheck.Extreme] = []
  /// The `Rule.name` of each rule that cannot be evaluated.
  var skipped: [String] = []
  var report = CheckReport()

  var rows = 0
  var entries = 0
  var comparedIndexes = 0
  /// The estimated number of rows and entries.
  let work: Double

  init(of table: TableDescriptor, work: Double) {
    digests = table.indexes.map { _ in EntryDigest() }
    self.work = work
  }

  /// Whether a decoded value has the properties on which the check relies.
  func isConsistent(with table: TableDescriptor) -> Bool {
    switch phase {
    case .entries(let index), .missingEntries(let index), .extraEntries(let index):
      guard table.indexes.indices.contains(index) else { return false }
    case .start, .rows, .chunks, .finished: break
    }
    return digests.count == table.indexes.count && digests.allSatisfy { $0.isConsistent }
  }

  mutating func begin(_ next: Phase) {
    phase = next
    position = []
  }
}

/// Compares two multisets of index entries in constant memory, in whatever order they arrive.
///
/// An entry's key chooses a bucket, which has the sum of the hashes of one side less that of the other. Unlike with XOR, two equal
/// entries do not cancel out. A later pass needs to examine only the entries of the buckets that are not zero.
struct EntryDigest: Codable {
  private var sums = [UInt64](repeating: 0, count: Self.bucketCount)

  private static let bucketCount = 64

  var isConsistent: Bool { sums.count == Self.bucketCount }
  var isZero: Bool { sums.allSatisfy { $0 == 0 } }

  mutating func add(key: [UInt8], value: [UInt8]) {
    let hash = Self.hash(key)
    sums[Self.bucket(of: hash)] &+= Self.hash(value, seed: hash)
  }

  mutating func subtract(key: [UInt8], value: [UInt8]) {
    let hash = Self.hash(key)
    sums[Self.bucket(of: hash)] &-= Self.hash(value, seed: hash)
  }

  /// Whether an entry with this key may be on one side only.
  func suspects(_ key: [UInt8]) -> Bool { sums[Self.bucket(of: Self.hash(key))] != 0 }

  private static func bucket(of hash: UInt64) -> Int { Int(hash % UInt64(bucketCount)) }

  static func hash(_ bytes: [UInt8], seed: UInt64 = 0) -> UInt64 {
    bytes.withUnsafeBytes { stableHash($0, seed: seed) }
  }
}
