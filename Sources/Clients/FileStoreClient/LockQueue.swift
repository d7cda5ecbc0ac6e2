/// The keys of the rows with which clients wait for a lock (Docs/API/Writing-a-client.md).
///
/// A key is the lock's name, `mark`, and the ID of the client's lease in 20 digits, so the keys sort in the order of the grants. The queue
/// only decides whose turn it is. The row with the lock's name alone decides who holds the lock.
package struct LockQueue: Sendable {
  /// It sorts before all keys of the queue.
  package let start: String

  private static let mark = "#queue#"
  private static let digits = 20

  /// Throws `coding` if the name could be taken for the key of another lock's waiter.
  package init(of name: String) throws(FileStoreError) {
    guard !name.utf8.contains(Self.mark.utf8) else {
      throw .coding("the name of a lock cannot contain `\(Self.mark)`")
    }
    start = name + Self.mark
  }

  package func key(of lease: UInt64) -> String {
    let number = String(lease)
    return start + String(repeating: "0", count: Self.digits - number.utf8.count) + number
  }

  /// Returns the name of the lock whose queue has this key, or nil if it is not the key of a waiter.
  package static func lock(ofKey key: String) -> String? {
    let start = key.utf8.dropLast(digits)
    guard start.suffix(mark.utf8.count).elementsEqual(mark.utf8) else { return nil }
    return String(decoding: start.dropLast(mark.utf8.count), as: UTF8.self)
  }
}
