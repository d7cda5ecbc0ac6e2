import FSCFiber
import FSRing

/// The stacks of finished fibers, kept so that the next fiber needs no system call and no page fault. Only one thread uses a pool.
package final class StackPool {
  let stackBytes: Int
  /// Whether each fiber has a thread. The stacks are then those of the threads, and the pool stays empty.
  let usesThreads: Bool
  /// The most recently used one is last.
  private var spare: [OpaquePointer] = []
  /// The number of stacks that no fiber has needed since `releaseUnused`.
  private var unusedCount = 0

  private static let spareMax = 64

  /// `stackBytes` is address space. A page of a stack uses memory only once it is touched. With a sanitizer, fibers always use
  /// threads.
  package init(stackBytes: Int, usesThreads: Bool = false) {
    self.stackBytes = stackBytes
    self.usesThreads = usesThreads || fs_has_sanitizer()
  }

  deinit { for context in spare { fs_context_destroy(context) } }

  /// Frees the stacks that have not been needed since the previous call.
  package func releaseUnused() {
    for context in spare.prefix(unusedCount) { fs_context_destroy(context) }
    spare.removeFirst(unusedCount)
    unusedCount = spare.count
  }

  func take() throws(SystemError) -> OpaquePointer {
    guard let context = spare.popLast() ?? fs_context_create(stackBytes) else { throw SystemError("mmap", "a stack") }
    unusedCount = min(unusedCount, spare.count)
    return context
  }

  func give(_ context: OpaquePointer) {
    guard spare.count < Self.spareMax, !fs_context_has_grown(context) else { return fs_context_destroy(context) }
    spare.append(context)
  }
}
