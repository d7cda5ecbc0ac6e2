import FSPrimitives
import FSSQLSession
import FSSQLTypes

/// An authenticated connection, as its session sees it.
package protocol WireStream: AnyObject {
  /// Blocks until there is input, and copies as much of it as fits.
  func read(into buffer: UnsafeMutableRawBufferPointer, until deadline: Instant?) -> WireInput
  /// Blocks while too much output is waiting. Returns false if the connection is closed.
  func write(_ bytes: [UInt8]) -> Bool
  /// Like `write`, but blocks only until the deadline. Returns the number of bytes written, or nil if the connection is closed.
  /// The next write must start with the remaining bytes.
  func write(_ bytes: ArraySlice<UInt8>, until deadline: Instant) -> Int?
  /// Called between statements. The session returns to its lane, and lets other sessions run if it has had its share.
  func endStatement()
  /// Called once ReadyForQuery has been written, so that the client can learn the outcome of every commit so far.
  func reportedOutcome()
  /// Called when all messages so far have been served. Requests to cancel are then ignored until more input arrives.
  func beginIdle()
  /// Called once, with the name of the stored table that has the catalog of the session's database.
  func sessionBegan(catalogName: String)
  /// Accepts `WireInput.moveProposed`. Blocks until the session runs in another lane, and returns that lane's engine. Returns nil
  /// if the session stays.
  func changeLane() -> SQLEngine?
  /// The error for the client of a terminated session. Nil if an administrator has terminated it.
  var terminationError: SQLError? { get }
}

extension WireStream {
  /// The defaults are for a session whose traps are not contained, and that nobody cancels.
  package func reportedOutcome() {}
  package func beginIdle() {}
  package var terminationError: SQLError? { nil }

  /// The default is for a stream without backpressure.
  package func write(_ bytes: ArraySlice<UInt8>, until deadline: Instant) -> Int? {
    write(Array(bytes)) ? bytes.count : nil
  }
}

package enum WireInput {
  /// At least one byte.
  case received(count: Int)
  case timedOut
  /// The session should end after its transaction. It is reported once.
  case stopping(StopReason)
  /// The session should call `changeLane` when it is next idle.
  case moveProposed
  /// Notifications have arrived for the session.
  case notified
  /// The connection is closed, or the session has to end.
  case closed
}

/// The bytes that a session has read and not yet consumed. It allocates only to change its size.
struct InputBuffer: ~Copyable {
  private var memory = UnsafeMutableRawBufferPointer.allocate(byteCount: bytesMin, alignment: 16)
  private var start = 0
  private var end = 0
  private var wasFilled = false

  private static var bytesMin: Int { 4 << 10 }
  /// A stream of short messages grows the buffer up to this size, so that it needs fewer reads.
  private static var streamingBytesMax: Int { 128 << 10 }

  deinit { memory.deallocate() }

  var count: Int { end - start }

  /// Valid until the next `prepareSpace` or `shrink`.
  var bytes: UnsafeRawBufferPointer {
    UnsafeRawBufferPointer(start: memory.baseAddress?.advanced(by: start), count: count)
  }

  mutating func consume(_ consumed: Int) {
    precondition(consumed <= count, "only bytes that have been read are consumed")
    start += consumed
  }

  /// Returns the free space, which is enough for `total` unconsumed bytes in all. Call `didRead` after writing to it.
  mutating func prepareSpace(for total: Int) -> UnsafeMutableRawBufferPointer {
    if total > memory.count || wasFilled && memory.count < Self.streamingBytesMax {
      resize(to: max(total, min(4 * memory.count, Self.streamingBytesMax)))
    } else if start > 0 {
      if count > 0 { memory.copyMemory(from: bytes) }
      end = count
      start = 0
    }
    return UnsafeMutableRawBufferPointer(start: memory.baseAddress?.advanced(by: end), count: memory.count - end)
  }

  mutating func didRead(_ added: Int) {
    end += added
    wasFilled = end == memory.count
  }

  /// Frees the memory that a large message has needed. If the session `isIdle`, frees all that it can.
  mutating func shrink(isIdle: Bool) {
    guard memory.count > (isIdle ? Self.bytesMin : Self.streamingBytesMax), count <= Self.bytesMin else { return }
    resize(to: Self.bytesMin)
  }

  private mutating func resize(to byteCount: Int) {
    let resized = UnsafeMutableRawBufferPointer.allocate(byteCount: byteCount, alignment: 16)
    resized.copyMemory(from: bytes)
    memory.deallocate()
    memory = resized
    end = count
    start = 0
    wasFilled = false
  }
}

/// Why a session has to end once it is between two transactions.
package enum StopReason: Sendable {
  case nodeStops
  /// The session began in the primary datacenter, which no longer is the primary.
  case primaryMoved
}
