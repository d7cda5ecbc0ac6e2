import FSEncoding
import FSSchema
import FileStoreClient

/// Reads the rows of a table at a snapshot, one by one and in key order.
package struct RowReader {
  /// The JSON text of a row. Comparing two of them runs optimized code, even in fscluster.
  package struct Row: Equatable {
    package let text: [UInt8]
  }

  private let cluster: Cluster
  private let table: String
  private let snapshot: String
  private var rows: ArraySlice<Row> = []
  private var cursor: String?
  private var isAtEnd = false

  package init(_ cluster: Cluster, _ table: String, at snapshot: String) {
    self.cluster = cluster
    self.table = table
    self.snapshot = snapshot
  }

  package mutating func next() throws(CommandError) -> Row? {
    while rows.isEmpty, !isAtEnd {
      let query = "?limit=1000" + (cursor.map { "&cursor=" + URLText.encoded($0) } ?? "")
      var request = ClientRequest(.get, URLText.tablePath(table) + "/rows" + query)
      request.headers = [.storageSchema, Header("fs-read", "snapshot=\(snapshot)")]
      try cluster.send(request).body.withBytes { (body) throws(CommandError) in
        let page = try RowPage(body)
        rows = page.rows.map { Row(text: Array($0.text)) }[...]
        cursor = page.cursor
        isAtEnd = page.cursor == nil
      }
    }
    return rows.popFirst()
  }
}
