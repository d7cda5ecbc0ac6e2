import FSCPgQuery
import Glibc

/// Turns the exhaustion of the stack into an error (Docs/Decisions/0074).
///
///     highest ─┬─ resident: stays in memory between statements
///              ├─ for recursion that calls `check`
///      middle ─┼─ `check` throws below this point
///      lowest ─┴─ reserve, for recursion that cannot throw
///
/// Every recursive function that can throw calls `check`. The others, such as `==`, `deinit` and libpg_query, each walk one tree
/// whose height `SQLLimits` bounds, so the reserve is enough for them wherever they start.
///
/// Only `current` knows that a stack belongs to a thread.
package enum StackGuard {
  private struct Stack {
    let lowest: UInt
    let middle: UInt
    /// The lower end of the resident part.
    let residentEnd: UInt
    /// Whether a check has run below the resident part since `releaseUnusedPages`.
    var hasGrown = false
  }

  private static let residentBytes: UInt = 1 << 20
  /// A multiple of every page size.
  private static let alignment: UInt = 64 << 10

  private static let key: pthread_key_t = {
    var key = pthread_key_t()
    let code = pthread_key_create(&key) { $0?.deallocate() }
    precondition(code == 0, "could not create a thread-specific data key")
    return key
  }()

  /// The stack on which the caller runs.
  private static var current: UnsafeMutablePointer<Stack> {
    pthread_getspecific(key)?.assumingMemoryBound(to: Stack.self) ?? registerThread()
  }

  @inline(never) private static func registerThread() -> UnsafeMutablePointer<Stack> {
    var lowest: UInt = 0
    var size = 0
    let code = fs_stack_bounds(&lowest, &size)
    precondition(code == 0, "the bounds of the thread's stack are known")
    let bytes = UInt(size)
    let stack = UnsafeMutablePointer<Stack>.allocate(capacity: 1)
    stack.initialize(
      to: Stack(lowest: lowest, middle: lowest + bytes / 2, residentEnd: lowest + bytes - min(residentBytes, bytes / 2))
    )
    pthread_setspecific(key, stack)
    return stack
  }

  /// Throws 54001 if more than half of the stack is in use.
  package static func check() throws {
    let stack = current
    let position = fs_stack_position()
    guard position < stack.pointee.residentEnd else { return }
    stack.pointee.hasGrown = true
    guard position >= stack.pointee.middle else { throw SQLError.tooComplex }
  }

  /// Returns the pages that a deep statement has touched to the operating system, because no budget counts them.
  package static func releaseUnusedPages() {
    let stack = current
    guard stack.pointee.hasGrown else { return }
    stack.pointee.hasGrown = false
    let start = (stack.pointee.lowest / alignment + 1) * alignment
    let end = (min(stack.pointee.residentEnd, fs_stack_position()) / alignment - 1) * alignment
    if start < end { madvise(UnsafeMutableRawPointer(bitPattern: start), Int(end - start), MADV_DONTNEED) }
  }
}
