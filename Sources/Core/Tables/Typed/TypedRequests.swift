import FSEncoding
import FSSchema

// Row requests whose keys and rows are already encoded (Docs/Decisions/0050). The node that receives a request encodes it
// with its own copy of the table's description. The shard's leader resolves the name, and rejects the request if its own
// description has another layout.

/// A table's name, and the layout for which a request was encoded.
package struct TableReference: Equatable, Sendable {
  package var name: String
  /// See `Table.layoutHash`.
  package var layoutHash: UInt64

  package init(name: String, layoutHash: UInt64) { (self.name, self.layoutHash) = (name, layoutHash) }
  package init(_ table: Table) { self.init(name: table.name, layoutHash: table.layoutHash) }
}

/// A read whose rows are returned in `ResultFormat`. Keys are encoded and have no table prefix.
package struct TypedRead: Equatable, Sendable {
  package enum Target: Equatable, Sendable {
    /// One row. The read fails with `row-not-found` if it does not exist.
    case row([UInt8])
    /// Up to `TableLimits.lookupKeysMax` rows, which need not exist.
    case rows([[UInt8]])
    /// One page of a scan.
    case page(Scan)
  }

  package struct Scan: Equatable, Sendable {
    /// The bounds, from `Table.encodedBound`, or path keys for a table of SQL. `end` is exclusive.
    package var start: [UInt8]?
    package var end: [UInt8]?
    package var prefix: [UInt8]?
    /// If false, a cursor may still continue a descending scan.
    package var isDescending = false
    /// The cursor of the previous page.
    package var cursor: [UInt8]?
    /// 1 to `TableLimits.scanRowsMax` rows.
    package var limit = TableLimits.scanRowsDefault

    package init() {}
  }

  package var table: TableReference
  /// Column ids; nil for all columns.
  package var columns: [UInt16]?
  package var target: Target

  package init(_ table: TableReference, columns: [UInt16]? = nil, _ target: Target) {
    (self.table, self.columns, self.target) = (table, columns, target)
  }

  /// The approximate memory that the request holds, in bytes.
  package var byteCount: Int {
    switch target {
    case .row(let key): key.count + 64
    case .rows(let keys): keys.reduce(64) { $0 + $1.count + 32 }
    case .page(let scan): [scan.start, scan.end, scan.prefix, scan.cursor].reduce(128) { $0 + ($1?.count ?? 0) }
    }
  }
}

/// One row operation, or a batch of them that is applied atomically.
package struct TypedWrite: Equatable, Sendable {
  package struct Change: Equatable, Sendable {
    package var kind: OperationKind
    package var table: TableReference
    /// The encoded key, without the table prefix.
    package var key: [UInt8]
    package var condition: Condition
    /// The encoded row of a put, the encoded patch of a patch, and otherwise empty.
    package var body: [UInt8]

    package init(
      _ kind: OperationKind, _ table: TableReference, key: [UInt8], condition: Condition = .none, body: [UInt8] = []
    ) {
      (self.kind, self.table, self.key, self.condition, self.body) = (kind, table, key, condition, body)
    }
  }

  /// Never empty. There is exactly one change unless this is a batch.
  package var changes: [Change] { packed.map { $0.changes(first: $0.count) } ?? listed }
  /// Unlike `changes`, these two unpack nothing.
  package var first: Change { listed[0] }
  package var count: Int { packed?.count ?? listed.count }
  /// If set, it has all changes, and `listed` repeats the first one.
  package let packed: PackedRows?
  private let listed: [Change]
  package let isBatch: Bool
  /// The approximate memory that the request holds, in bytes.
  package let byteCount: Int

  package init(_ change: Change) { self.init([change], isBatch: false) }
  package init(batch changes: [Change]) { self.init(changes, isBatch: true) }

  /// A packed batch becomes an ordinary one if it is forwarded.
  package init(packed rows: PackedRows) {
    listed = rows.changes(first: 1)
    packed = rows
    isBatch = true
    byteCount = rows.entries.count + 64
  }

  private init(_ changes: [Change], isBatch: Bool) {
    precondition(!changes.isEmpty, "a write has at least one change")
    listed = changes
    packed = nil
    self.isBatch = isBatch
    byteCount = changes.reduce(0) { $0 + $1.key.count + $1.body.count + 64 }
  }
}

extension Catalog {
  /// Returns the table that a typed request names. Throws `table-not-found`, or `conflict` if its layout is different.
  func find(_ reference: TableReference) throws(Rejection) -> Table {
    let table = try withText(reference.name) { (name) throws(Rejection) in try find(name) }
    guard table.layoutHash == reference.layoutHash else {
      throw Rejection(
        .conflict, "Table \(table.name) was replaced by one with other columns, and nothing was executed: retry.",
        table: table.name)
    }
    return table
  }
}

/// Appends an encoded key from another node. Throws `invalid-key` if it is not a key of `table`.
func appendEncodedKey(_ key: [UInt8], of table: Table, to out: inout [UInt8]) throws(Rejection) {
  guard key.count <= TableLimits.keyBytesMax, key.withBytes({ table.isValidKey($0) }) else {
    throw table.invalidKey("The key was not encoded for table \(table.name). This is a bug: please report it.")
  }
  out += key
}
