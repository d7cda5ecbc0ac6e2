import FSSQLTypes
import FSSchema
import Synchronization

/// Counts the memory of the decoded rows of a catalog for as long as they exist, whichever version, lane or session holds them.
package final class CatalogMeter: Sendable {
  private let bytes = Atomic(0)
  private let parent: CatalogMeter?

  /// `parent` also counts everything that this meter does.
  package init(parent: CatalogMeter? = nil) { self.parent = parent }

  package var byteCount: Int { bytes.load(ordering: .relaxed) }

  fileprivate func add(_ more: Int) {
    bytes.add(more, ordering: .relaxed)
    parent?.add(more)
  }
}

/// The estimated memory of one version of a catalog, in bytes.
package struct CatalogSize: Equatable, Sendable {
  package private(set) var definitions = 0
  package private(set) var statistics = 0

  package init() {}

  package var total: Int { definitions + statistics }

  package mutating func add(_ bytes: Int, for key: CatalogKey) {
    if case .statistics = key { statistics += bytes } else { definitions += bytes }
  }
}

/// A stored row of an object or of statistics, and its decoded entry (Docs/Decisions/0160).
///
/// A lock compares the stored bytes, so they are kept beside the entry. That would double the memory of a large definition. Its bytes
/// are therefore dropped if encoding the entry reproduces them, and are encoded again when they are first needed.
package final class CatalogRow: Sendable {
  private final class Bytes: Sendable {
    let value: [UInt8]

    init(_ value: [UInt8]) { self.value = value }
  }

  private enum Form {
    case kept([UInt8])
    /// The SHA-256 hash and the length of the bytes.
    case dropped(digest: [UInt8], count: Int)
  }

  let entry: CatalogEntry
  /// The estimated memory, in bytes. It depends only on the stored row.
  let byteCount: Int
  private let form: Form
  private let encodedAgain = AtomicLazyReference<Bytes>()
  private let meter: CatalogMeter?
  /// It includes the bytes of a large row that had to be kept.
  private let meteredBytes: Int

  /// The length from which a row is *large*.
  package static let largeBytes = 16 << 10
  /// The memory of an object apart from its contents, including its entries in `CatalogIndex`.
  private static let objectBytes = 1_024
  /// The memory of a JSON object or array, and of each further element, once they are decoded and indexed.
  private static let containerBytes = 128
  private static let elementBytes = 8

  /// `source` is the entry from which the row was encoded, if that is known. Throws XX001.
  package init(_ row: [UInt8], at key: CatalogKey, source: CatalogEntry? = nil, meter: CatalogMeter? = nil) throws {
    let json = Array(KeyValueTable.value(in: row))
    if let source, source.equalsDecodedForm {
      assert((try? CatalogEntry(json: json))?.json == json, "an entry that is not decoded could be")
      entry = source
    } else {
      entry = try CatalogEntry(json: json)
    }
    guard entry.key == key else { throw SQLError.invalidCatalog }
    let isLarge = json.count >= Self.largeBytes
    let isDropped = isLarge && KeyValueTable.row(entry.json) == row
    form = isDropped ? .dropped(digest: Digest.sha256(row), count: row.count) : .kept(row)
    byteCount = Self.byteCount(ofJSON: json)
    meteredBytes = byteCount + (isLarge && !isDropped ? row.count : 0)
    self.meter = meter
    meter?.add(meteredBytes)
  }

  package var key: CatalogKey { entry.key }

  deinit { meter?.add(-meteredBytes - (encodedAgain.load()?.value.count ?? 0)) }

  /// Estimates the memory of a stored entry after it has been decoded, in bytes.
  package static func byteCount(ofJSON json: [UInt8]) -> Int {
    var total = objectBytes + (json.count < largeBytes ? 2 : 1) * json.count
    var isInString = false
    var position = 0
    while position < json.count {
      switch json[position] {
      case UInt8(ascii: "\\"): position += 1
      case UInt8(ascii: "\""): isInString.toggle()
      case UInt8(ascii: "{"), UInt8(ascii: "["): if !isInString { total += containerBytes }
      case UInt8(ascii: ","): if !isInString { total += elementBytes }
      default: break
      }
      position += 1
    }
    return total
  }

  /// Returns the stored row.
  func bytes() -> [UInt8] {
    if case .kept(let bytes) = form { return bytes }
    if let known = encodedAgain.load() { return known.value }
    let encoded = Bytes(KeyValueTable.row(entry.json))
    assert(matches(encoded.value), "an entry is always encoded in the same way")
    if encodedAgain.storeIfNil(encoded) === encoded { meter?.add(encoded.value.count) }
    return encoded.value
  }

  /// Returns whether these are the stored bytes, without encoding the entry.
  func matches(_ row: [UInt8]) -> Bool {
    switch form {
    case .kept(let bytes): bytes == row
    case .dropped(let digest, let count): count == row.count && digest == Digest.sha256(row)
    }
  }
}

extension CatalogEntry {
  /// Whether decoding the entry's row is certain to succeed, and to reproduce it. A type of the catalog loses its definition that way,
  /// so nothing that contains one qualifies.
  fileprivate var equalsDecodedForm: Bool {
    switch self {
    case .sequence(let sequence): sequence.increment != 0 && sequence.type.definition == nil
    case .table(let table):
      table.columns.allSatisfy { $0.type.definition == nil }
        && (table.partitionKey?.types ?? []).allSatisfy { $0.equalsDecodedForm }
        && table.materialized == nil && table.rowSecurity.isUnused && table.isConsistent
    case .view(let view): view.columns.allSatisfy { $0.type.equalsDecodedForm }
    case .routine(let routine):
      routine.aggregate == nil && routine.movingAggregate == nil && routine.result.equalsDecodedForm
        && routine.parameters.allSatisfy { $0.type.equalsDecodedForm }
    case .enumeration, .statistics: true
    case .database, .schema, .type, .addOn, .publication: false
    }
  }
}

extension SQLType {
  fileprivate var equalsDecodedForm: Bool { definition == nil && SQLType(name: name) == self }
}
