import FSRing

/// A value that the lanes of a node share. It uses a `SystemLock`, so that the thread sanitizer can check its accesses.
final class SharedValue<Value: Sendable>: @unchecked Sendable {
  private let lock = SystemLock()
  private var value: Value

  init(_ value: Value) { self.value = value }

  /// `body` must not wait.
  func withLock<Result>(_ body: (inout Value) -> Result) -> Result { lock.withLock { body(&value) } }
}
