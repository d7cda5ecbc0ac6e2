import FSEncoding
import FSSchema

/// Identifies one operation of a batch in an error message.
package struct BatchPlace: Equatable, Sendable {
  package var kind: OperationKind
  package var table: String
  /// The key in path form; nil if the key is invalid or the table does not exist.
  package var key: [UInt8]?

  package init(kind: OperationKind, table: String, key: [UInt8]? = nil) {
    (self.kind, self.table, self.key) = (kind, table, key)
  }
}

extension Catalog {
  /// Returns the operation at `position` in a `POST /v1/batch` body, or nil if the body cannot be parsed that far.
  package func place(_ position: Int, inBatch json: UnsafeRawBufferPointer) -> BatchPlace? {
    do throws(Rejection) {
      var scanner = JSONScanner(json)
      var reader = BatchReader()
      try reader.open(&scanner)
      for _ in 0..<position { _ = try reader.next(&scanner) }
      guard let request = try reader.next(&scanner) else { return nil }
      let key = json.part(request.key.lowerBound, request.key.count)
      return BatchPlace(kind: request.kind, table: request.table, key: path(key, in: request.table))
    } catch { return nil }
  }

  private func path(_ json: UnsafeRawBufferPointer, in name: String) -> [UInt8]? {
    guard let table = table(named: name) else { return nil }
    do throws(Rejection) {
      var key: [UInt8] = []
      try table.appendKey(json: json, to: &key)
      var path: [UInt8] = []
      key.withBytes { table.appendPath(key: $0, to: &path) }
      return path
    } catch { return nil }
  }
}
