import FSCFiber

/// Marks code in which a trap ends the process instead of only the session (Docs/Decisions/0162).
///
/// A fiber that traps is abandoned, so nothing releases its locks or completes its changes. Code on a fiber must therefore be in a
/// critical section while it holds a lock, is inside the node or a C library that is linked statically, or changes anything that
/// outlives the session. `SessionMutex` and the session's host do that themselves.
///
/// Sections nest, and may span a suspension. One costs two short calls.
@usableFromInline package enum CriticalSection {
  @inlinable @inline(__always)
  package static func run<Result, Failure: Error>(_ body: () throws(Failure) -> Result) throws(Failure) -> Result {
    fs_critical_enter()
    defer { fs_critical_leave() }
    return try body()
  }
}
