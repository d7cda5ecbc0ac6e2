import FSTransport
import FileStoreClient

/// A numbered set of tables, each with one text column.
struct ManyTables {
  let count: Int
  let place: FileStoreTarget

  static func name(_ number: Int) -> String { "fsbench_many_\(number)" }
}

/// One precomputed string per table.
private struct Texts {
  private let bytes: [[UInt8]]
  private let buffer = OutputBuffer()

  init(_ count: Int, _ make: (Int) -> String) { bytes = (0..<count).map { Array(make($0).utf8) } }

  /// Valid until the next call.
  subscript(item: UInt64) -> UnsafeRawBufferPointer {
    buffer.removeAll()
    bytes[Int(item) % bytes.count].withUnsafeBytes { buffer.append($0) }
    return buffer.bytes
  }
}

/// `POST /v1/tables`. An existing table counts as success.
final class CreateTable: Call {
  private let tables: ManyTables
  private let bodies: Texts

  init(_ tables: ManyTables) {
    self.tables = tables
    bodies = Texts(tables.count) {
      #"{"name":"\#(ManyTables.name($0))","columns":[{"name":"key","type":"text"}],"primary_key":["key"]}"#
    }
  }

  func make(_ item: UInt64, into head: HeaderBlock) -> UnsafeRawBufferPointer {
    tables.place.begin(head, .post, ("/v1/tables" as StaticString).bytes)
    head.add("content-type", "application/json")
    return bodies[item]
  }

  func check(_ response: ResponseView, to item: UInt64) throws(UnexpectedResponse) {
    guard response.status != 201, response.status != 409 else { return }
    throw UnexpectedResponse("status \(response.status): \(String(decoding: response.body.prefix(300), as: UTF8.self))")
  }
}

/// `PUT` of the one row of a table.
final class PutIntoTable: Call {
  private let tables: ManyTables
  private let paths: Texts

  /// - Parameter isSpread: If true, each request writes to a different table. Otherwise all write to the first table,
  ///   using the same number of keys.
  init(_ tables: ManyTables, isSpread: Bool) {
    self.tables = tables
    paths = Texts(tables.count) { "/v1/tables/\(ManyTables.name(isSpread ? $0 : 0))/rows/\($0)" }
  }

  func make(_ item: UInt64, into head: HeaderBlock) -> UnsafeRawBufferPointer {
    tables.place.begin(head, .put, paths[item])
    head.add("content-type", "application/json")
    return ("{}" as StaticString).bytes
  }

  func check(_ response: ResponseView, to item: UInt64) throws(UnexpectedResponse) {
    guard response.status != 200, response.status != 201 else { return }
    throw UnexpectedResponse("status \(response.status): \(String(decoding: response.body.prefix(300), as: UTF8.self))")
  }
}
