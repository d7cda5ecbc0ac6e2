import FSEncoding
import FSSchema

/// A write that deletes its row, if there is one, and adds some bytes to the change index (Docs/Decisions/0237).
///
///     80 | text    a full disk admits it like a deletion
///     81 | text    a full disk rejects it like an insertion
///
/// No row starts with those bytes, so a note takes a row's place in the write buffer and in the requests of a commit. It is therefore
/// committed, rolled back and routed like any write. Scans see a deletion, and so do all reads once the write is stored. Only
/// the feeds of replication slots return the text.
package enum ChangeNote {
  package static var marker: UInt8 { 0x80 }
  private static var dataMarker: UInt8 { 0x81 }

  /// Returns the note with this text, which must be shorter than `TableLimits.rowBytesMax`.
  package static func row(_ text: [UInt8]) -> [UInt8] { [marker] + text }

  /// Like `row`, for a note that a full disk rejects.
  package static func dataRow(_ text: [UInt8]) -> [UInt8] { [dataMarker] + text }

  @inline(__always) package static func isNote(_ row: [UInt8]) -> Bool { isMarker(row.first) }
  @inline(__always) package static func isNote(_ row: UnsafeRawBufferPointer) -> Bool { isMarker(row.first) }
  @inline(__always) private static func isMarker(_ byte: UInt8?) -> Bool { byte == marker || byte == dataMarker }

  /// Only SQL writes notes, so the tables that clients of the row API can name never accept one.
  @inline(never) static func isValid(_ row: UnsafeRawBufferPointer, in table: Table) -> Bool {
    isNote(row) && row.count <= TableLimits.rowBytesMax && table.name.utf8.starts(with: KeyValueTable.namePrefix.utf8)
  }

  /// Returns the text of a note.
  static func text(of row: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer { row.rest(1) }
}

extension RowWrite {
  /// False for a deletion and for a note.
  @inline(__always) package var storesRow: Bool { row.map { !ChangeNote.isNote($0) } ?? false }

  /// Whether a full disk rejects the write.
  @inline(__always) package var addsData: Bool { row.map { $0.first != ChangeNote.marker } ?? false }
}
