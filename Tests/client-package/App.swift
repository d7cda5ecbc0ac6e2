import FileStoreClient
import Schema
import Store
import Transport

/// Writes a row and reads it back. Tests/client-package/run builds this file in a package of its own.
@main struct App {
  struct Note: Codable, Equatable {
    var id: Int
    var text: String
  }

  static func main() async throws {
    let store = try await FileStore(.fromEnvironment())
    try await store.createTable(
      .init("notes", columns: [.init("id", .int64), .init("text", .text)], primaryKey: ["id"]), ifAbsent: true)
    let notes = store.table("notes", of: Note.self)
    let written = Note(id: 1, text: [nameOfStore, nameOfTransport, nameOfSchema].joined(separator: ", "))
    try await notes.put(1, written)
    let read = try await notes.get(1)?.row
    precondition(read == written, "the row that was read is the one that was written")
    print(written.text)
  }
}
