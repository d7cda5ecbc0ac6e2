import Glibc

/// An alternate stack for signal handlers, on which a thread can still report that its own stack has overflowed.
package enum SignalStack {
  /// Its pages use memory only once a handler has touched them.
  private static let bytes = 128 << 10

  /// Runs `body` with an alternate stack for the calling thread. A thread keeps one that a sanitizer or the runtime has set.
  package static func provide<Result>(during body: () -> Result) -> Result {
    var previous = stack_t()
    guard sigaltstack(nil, &previous) == 0, previous.ss_flags == Int32(SS_DISABLE) else { return body() }
    let memory = mmap(nil, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0)
    guard memory != MAP_FAILED else { return body() }
    var stack = stack_t(ss_sp: memory, ss_flags: 0, ss_size: bytes)
    sigaltstack(&stack, nil)
    defer {
      sigaltstack(&previous, nil)
      munmap(memory, bytes)
    }
    return body()
  }
}
