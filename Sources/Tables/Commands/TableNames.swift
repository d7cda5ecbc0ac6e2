import Primitives

// Which table a request with a body is about, before it is read as a whole: requests are sent on to where the table is led.

extension Catalog {
  /// Of the body of `POST /v1/lookup`. Nil when there is no such table, or no name is found: whoever reads the body says why.
  package func table(ofLookup json: UnsafeRawBufferPointer) -> Table? {
    var scanner = JSONScanner(json)
    var first = true
    do throws(JSONFault) {
      guard scanner.take(UInt8(ascii: "{")) else { return nil }
      while try scanner.another(first: &first, close: UInt8(ascii: "}")) {
        let name = try scanner.string()
        try scanner.expect(UInt8(ascii: ":"))
        if name.hasEscapes ? scanner.text(name) == "table" : scanner.slice(name).elementsEqual("table".utf8) {
          return table(named: scanner.text(try scanner.string()))
        }
        _ = try scanner.skipLightly()
      }
    } catch { return nil }
    return nil
  }

  /// Of the first operation in the body of `POST /v1/batch`.
  package func table(ofBatch json: UnsafeRawBufferPointer) -> Table? {
    do throws(Refusal) {
      var scanner = JSONScanner(json)
      var reader = BatchReader()
      try reader.open(&scanner)
      return try reader.next(&scanner).flatMap { table(named: $0.table) }
    } catch { return nil }
  }
}
