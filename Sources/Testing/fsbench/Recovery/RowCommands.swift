import FSPrimitives
import FSSchema
import FSTables

/// Encodes rows as the commands that a node creates for PUT requests. The table has a text key and a text value.
final class RowCommands {
  static let table = "rows"
  private static let description = """
    {"name":"\(table)","columns":[{"name":"key","type":"text"},{"name":"value","type":"text"}],"primary_key":["key"]}
    """

  private let description: TableDescription
  let table: Table
  private let body: [UInt8]
  private var writer = CommandWriter()

  init(valueBytes: Int) throws(BenchError) {
    var description: TableDescription
    do throws(Rejection) { description = try TableDescription.parse(Array(RowCommands.description.utf8)) } catch {
      throw RowCommands.failure(error)
    }
    self.description = description
    // The ID that the first table gets when the command is applied.
    description.id = .firstUserTable
    table = Table(description)
    body = Array("{\"value\":\"".utf8) + [UInt8](repeating: UInt8(ascii: "v"), count: valueBytes) + Array("\"}".utf8)
  }

  /// Returns the system shard command that creates the table.
  func createTable(_ initialVoter: InitialPlacement.InitialVoter) -> [UInt8] {
    writer.createTable(description, initialVoters: [initialVoter])
    return writer.bytes
  }

  /// Returns a put command. `key` must consist of letters and digits.
  func put(_ key: UnsafeRawBufferPointer) throws(BenchError) -> [UInt8] {
    do throws(Rejection) {
      try body.withBytes { json throws(Rejection) in try writer.put(table, path: key, json: json) }
      return writer.bytes
    } catch { throw RowCommands.failure(error) }
  }

  private static func failure(_ rejection: Rejection) -> BenchError { .failed("a row was rejected: \(rejection)") }
}
