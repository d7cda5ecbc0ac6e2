import FSEncoding
import FSSchema

/// A change to the tables of a shared shard. Retries and late delivery are safe.
///
///     step 1 | to define: the description | to close: table 4
package enum SharedTableCommand: Equatable, Sendable {
  /// Adds a table, unless the shard has already defined this one or a later one.
  case define(TableDescription)
  /// Stops serving a table that is being dropped.
  case close(TableID)
  /// Removes a bounded number of the rows of closed tables.
  case purge

  package func encode(into writer: inout ByteWriter) {
    switch self {
    case .define(let description):
      writer.write(UInt8(1))
      description.encode(into: &writer)
    case .close(let table):
      writer.write(UInt8(2))
      writer.write(table.rawValue)
    case .purge: writer.write(UInt8(3))
    }
  }

  package init(from reader: inout ByteReader) throws(DecodeError) {
    switch try reader.read(UInt8.self) {
    case 1: self = .define(try TableDescription(from: &reader))
    case 2: self = .close(TableID(try reader.read()))
    case 3: self = .purge
    default: throw .invalid("an unknown command for a shared shard")
    }
  }
}
