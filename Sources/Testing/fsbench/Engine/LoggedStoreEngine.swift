import FSEncoding
import FSPrimitives

/// The store with a journal on real files. Each group of rows is one log entry and one durable write. A durable group
/// is applied while the next one is being written, so one write is in flight at a time. No checkpoint is written:
/// durable entries count as checkpointed, so that log segments are reused.
final class LoggedStoreEngine: RowEngine {
  var isLogged: Bool { true }
  private let scratch: Scratch
  private let log: LogDriver
  private let store: StoreEngine

  init(under directory: String, rows: Int) throws(BenchError) {
    store = try StoreEngine(rows: rows)
    scratch = try Scratch(under: directory)
    log = try LogDriver(directory: scratch.path, segmentBytes: rows < 100_000 ? 2 << 20 : 32 << 20)
    try log.warmUp()
  }

  /// The number of log blocks written and the row bytes in them.
  var written: (blocks: UInt64, bytes: UInt64) {
    (log.statistics.blocksWritten - log.statistics.seals, log.statistics.payloadBytesWritten)
  }

  func insert(_ rows: Rows) throws(BenchError) {
    log.readClock()
    let fresh = log.fresh
    var durable = 0..<0
    for group in rows.groups {
      log.append(Self.payload(rows, group))
      try log.turn(isWaiting: false)
      try store.insert(rows, durable)
      while log.persisted < log.appended { try log.turn() }
      durable = group
    }
    try store.insert(rows, durable)
    precondition(log.fresh == fresh, "no segment may be created while inserts are measured")
  }

  /// Encodes keys and values in sequence, each with a length prefix.
  private static func payload(_ rows: Rows, _ group: Range<Int>) -> [UInt8] {
    var writer = ByteWriter(capacity: group.count * (Rows.keyBytes + Rows.valueBytes + 2))
    for index in group {
      writer.writeSized(rows.key(index))
      writer.writeSized(UnsafeRawBufferPointer(rows.value))
    }
    return writer.bytes
  }

  func read(_ rows: Rows) throws(BenchError) -> UInt64 { try store.read(rows) }
  func scan() throws(BenchError) -> (rows: Int, sum: UInt64) { try store.scan() }
}
