import FSEncoding
import FSSchema

// Finds the table named in a request body without parsing all of it, so that the request can be routed to the table's
// leader.

extension Catalog {
  /// Returns the table named in a `POST /v1/lookup` body. Returns nil if the name is missing or unknown; the full parse
  /// reports the error later.
  package func table(ofLookup json: UnsafeRawBufferPointer) -> Table? {
    var scanner = JSONScanner(json)
    var first = true
    do throws(JSONError) {
      guard scanner.take(UInt8(ascii: "{")) else { return nil }
      while try scanner.another(first: &first, close: UInt8(ascii: "}")) {
        let name = try scanner.string()
        try scanner.expect(UInt8(ascii: ":"))
        if name.hasEscapes ? scanner.keyword(name) == "table" : scanner.slice(name).elementsEqual("table".utf8) {
          return table(named: scanner.keyword(try scanner.string()))
        }
        _ = try scanner.skipValue()
      }
    } catch { return nil }
    return nil
  }

  /// Returns the table of the first operation in a `POST /v1/batch` body.
  package func table(ofBatch json: UnsafeRawBufferPointer) -> Table? {
    do throws(Rejection) {
      var scanner = JSONScanner(json)
      var reader = BatchReader()
      try reader.open(&scanner)
      return try reader.next(&scanner).flatMap { table(named: $0.table) }
    } catch { return nil }
  }
}

extension BatchReader {
  /// Returns whether the first hundred operations of a `POST /v1/batch` body all name `table`, or nil if the body
  /// cannot be parsed.
  package static func namesOnly(_ table: Table, in json: UnsafeRawBufferPointer) -> Bool? {
    do throws(Rejection) {
      var (scanner, reader, left) = (JSONScanner(json), BatchReader(), 100)
      try reader.open(&scanner)
      while left > 0, let request = try reader.next(&scanner) {
        guard Name(request.table) == Name(table.name) else { return false }
        left -= 1
      }
      return true
    } catch { return nil }
  }
}
