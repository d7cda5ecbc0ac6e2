import FSEncoding

/// One page of a scan. It borrows the bytes of the response.
package struct RowPage {
  package let rows: [JSONPart]
  /// Nil on the last page.
  package let cursor: String?

  package init(_ body: UnsafeRawBufferPointer) throws(CommandError) {
    let members = JSONPart(body).members
    guard let rows = members.first(where: { $0.name == "rows" })?.value.elements else {
      throw .failed("the server sent a page without rows", next: "The server may be running a different version.")
    }
    self.rows = rows
    cursor = members.first { $0.name == "cursor" }?.value.string
  }

  /// The rows as NDJSON: each row's text, followed by a line feed.
  package var jsonLines: [UInt8] {
    var out: [UInt8] = []
    for row in rows {
      out.append(contentsOf: row.text)
      out.append(UInt8(ascii: "\n"))
    }
    return out
  }
}
