import FSAPI
import FSEncoding
import FSSQLFunctions
import FSSQLSession
import FSSQLTypes

/// Generates values for the last key column of a table, as `RowInsertions` describes.
struct KeyGenerator {
  let call: RowCall
  let table: RowTable

  /// `last` is the previous number of the call. It changes only if the column is a `bigint`. Throws `invalid-key`.
  func next(after last: inout Int64) throws -> Datum {
    let position = table.keyPositions[table.keyPositions.count - 1]
    let column = table.descriptor.columns[position]
    guard column.type != .int8 else {
      last = max(last + 1, call.node.host.wallTime)
      return try table.fitted(.int(last), for: position)
    }
    guard column.type == .uuid || column.type == .text else {
      throw table.facade.invalidKey(
        "Key column \(column.name) has no default, and only a bigint, a uuid or a text can be generated. "
          + "Give it a value, a default or an identity.")
    }
    var bytes: [UInt8] = []
    for _ in 0..<2 { bytes.appendBigEndian(call.node.host.random()) }
    var key = Datum.uuid(bytes, version: 4)
    if column.type == .text { key = .bytes(try TextFormat.format(key, as: .uuid, call.statement)) }
    return try table.fitted(key, for: position)
  }
}
