import FSPrimitives
import FSSQLExecutor
import FSSQLPlanner
import FSSQLStorage
import FSSQLTypes

/// Converts the rows of a result as if they were sent, for `EXPLAIN (SERIALIZE)`, and keeps only their size and the time.
struct SerializationMeter {
  private let columns: [ResultColumn]
  private let formats: Formats
  private let context: StatementContext
  private var bytes = 0
  private var time = Nanoseconds.zero

  /// A row's message starts with the number of its values.
  private static let headerBytes = 2

  init(_ columns: [ResultColumn], as formats: Formats, _ context: StatementContext) {
    self.columns = columns
    self.formats = formats
    self.context = context
  }

  /// Throws 54000 for a row that is too large to be sent.
  mutating func add(_ batch: Batch) throws {
    let start = context.now
    let rows = ResultRows(columns: columns, batch: batch, formats: formats, context: context)
    var message: [UInt8] = []
    for row in 0..<rows.count {
      message.removeAll(keepingCapacity: true)
      try rows.appendSized(row: row, to: &message, bytesMax: SQLLimits.messageBytesMax)
      bytes += Self.headerBytes + message.count
    }
    time = time + (context.now - start)
  }

  func property(showsTime: Bool) -> ExplainProperty {
    let duration = ExplainProperty.time("Time", time)
    let volume = ExplainProperty.kilobytes("Output Volume", bytes: bytes)
    let format = formats == .binary ? "binary" : "text"
    let members: [ExplainProperty] = (showsTime ? [duration] : []) + [volume, .text("Format", format)]
    let prefix = showsTime ? "time=\(duration.plainValue) ms  " : ""
    return ExplainProperty(
      name: "Serialization", value: .group(members),
      line: "Serialization: \(prefix)output=\(volume.plainValue)kB  format=\(format)")
  }
}
