import FSEncoding
import FSStore

/// Copies of consecutive entries of a tree, in one buffer. A command reads them first, and then stages a change for each.
struct EntryCopies {
  private var bytes: [UInt8] = []
  /// For each entry, the end of its key and of its value in `bytes`.
  private var ends: [(key: Int, value: Int)] = []

  var count: Int { ends.count }
  /// The total size of the keys and values.
  var byteCount: Int { bytes.count }

  /// Copies the entry at a cursor.
  mutating func append(at cursor: TreeCursor) throws(PageMissing) {
    let (key, value) = try cursor.row()
    append(key: key, value: value)
  }

  @inline(__always) mutating func append(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer) {
    let keyEnd = bytes.count + key.count
    bytes.appendFields(bytesMax: key.count + value.count) { fields in
      fields.writeBytes(key)
      fields.writeBytes(value)
    }
    ends.append((keyEnd, bytes.count))
  }

  /// Visits the entries in order, for as long as `visit` returns true.
  @inline(__always) func visit<Failure: Error>(
    while visit: (_ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer) throws(Failure) -> Bool
  ) throws(Failure) {
    try bytes.withBytes { (bytes) throws(Failure) in
      var start = 0
      for end in ends {
        guard try visit(bytes.part(start, end.key - start), bytes.part(end.key, end.value - end.key)) else { return }
        start = end.value
      }
    }
  }

  /// Calls `body` with the entries in the form that `Store.append` takes.
  func withRows(_ body: (UnsafeBufferPointer<AppendRow>) throws(PrepareFailure) -> Void) throws(PrepareFailure) {
    try bytes.withBytes { (bytes) throws(PrepareFailure) in
      var rows: [AppendRow] = []
      rows.reserveCapacity(count)
      var start = 0
      for end in ends {
        rows.append(AppendRow(key: bytes.part(start, end.key - start), value: bytes.part(end.key, end.value - end.key)))
        start = end.value
      }
      try rows.withUnsafeBufferPointer { (rows) throws(PrepareFailure) in try body(rows) }
    }
  }

  var copied: [TreeEntry] {
    var entries: [TreeEntry] = []
    visit { key, value in
      entries.append(TreeEntry(key: Array(key), value: Array(value)))
      return true
    }
    return entries
  }
}

/// Calls `body` with the key or the value that `write` produces, which has at most `bytesMax` bytes. Short ones are on the stack.
@inline(__always) func withTemporaryBytes(
  bytesMax: Int, _ write: (inout FieldWriter) -> Void, do body: (UnsafeRawBufferPointer) throws(PrepareFailure) -> Void
) throws(PrepareFailure) {
  try withUnsafeTemporaryAllocation(byteCount: bytesMax, alignment: 8) { (buffer) throws(PrepareFailure) in
    guard let start = buffer.baseAddress else { preconditionFailure("a temporary buffer has an address") }
    var fields = FieldWriter(start, capacity: bytesMax)
    write(&fields)
    try body(UnsafeRawBufferPointer(start: start, count: fields.count))
  }
}
