import FSCFiber

/// A place at which a test can make a session trap (Docs/Decisions/0162).
package enum TrapSite: String, CaseIterable, Sendable {
  /// In the optimizer.
  case planner
  /// In the operator that computes expressions, once it has read its input.
  case `operator`
  /// In a helper of a parallel scan, on a worker thread.
  case scanHelper = "scan-helper"
  /// Before a statement of PL/pgSQL other than a simple assignment or condition.
  case plpgsql
  /// After the node has replied to any request.
  case reply
  /// After the node has replied to a commit.
  case commit
  /// Inside a call into the node.
  case node

  /// Calls the hook of the current stack. There is none unless the node's setting `faults` is on.
  package func reach() {
    guard let hook = fs_stack_current().pointee.trap_hook else { return }
    Unmanaged<TrapHook>.fromOpaque(hook).takeUnretainedValue().action(self)
  }
}

/// What a fiber does at each `TrapSite`. Code finds it through its stack, as it does the `MemoryAccount`.
package final class TrapHook {
  fileprivate let action: (TrapSite) -> Void

  package init(_ action: @escaping (TrapSite) -> Void) { self.action = action }

  /// Runs `body` with this hook.
  package func install(during body: () -> Void) {
    let stack = fs_stack_current()
    stack.pointee.trap_hook = Unmanaged.passUnretained(self).toOpaque()
    withExtendedLifetime(self, body)
    stack.pointee.trap_hook = nil
  }
}
