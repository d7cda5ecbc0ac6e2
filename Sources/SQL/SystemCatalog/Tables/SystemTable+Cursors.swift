import FSSQLSession

extension SystemTable {
  static let cursorTables: [SystemTable] = [
    SystemTable(
      12_077, "pg_cursors",
      "name:text statement:text is_holdable:bool is_binary:bool is_scrollable:bool creation_time:timestamptz"
    ) { view in
      view.session.cursors.summaries.map { cursor -> Row in
        [
          "name": .text(cursor.name), "statement": .text(cursor.text), "is_holdable": .bool(cursor.isHeld),
          "is_binary": .bool(cursor.isBinary), "is_scrollable": .bool(cursor.isScrollable),
          "creation_time": .int(cursor.creationTime),
        ]
      }
    }
  ]
}
