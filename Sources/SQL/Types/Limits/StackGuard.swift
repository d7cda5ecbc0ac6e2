import FSCFiber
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
/// The stack is that of the session's fiber, or in tests that of a thread.
package enum StackGuard {
  private static var residentBytes: UInt { 1 << 20 }
  /// A multiple of every page size.
  private static var alignment: UInt { 64 << 10 }

  /// Throws 54001 if more than half of the stack is in use.
  package static func check() throws {
    let stack = fs_stack_current()
    let position = fs_stack_position()
    guard position < stack.pointee.highest &- residentBytes || position < middle(of: stack.pointee) else { return }
    stack.pointee.has_grown = true
    guard position >= middle(of: stack.pointee) else { throw SQLError.tooComplex }
  }

  private static func middle(of stack: fs_stack) -> UInt { stack.lowest &+ (stack.highest &- stack.lowest) / 2 }

  /// Returns the pages that a deep statement has touched to the operating system, because no budget counts them.
  package static func releaseUnusedPages() {
    let stack = fs_stack_current()
    guard stack.pointee.has_grown else { return }
    stack.pointee.has_grown = false
    let start = (stack.pointee.lowest / alignment + 1) * alignment
    let end = (min(stack.pointee.highest - residentBytes, fs_stack_position()) / alignment - 1) * alignment
    if start < end { madvise(UnsafeMutableRawPointer(bitPattern: start), Int(end - start), MADV_DONTNEED) }
  }
}
