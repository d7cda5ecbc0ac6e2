import FSSQLSession
import FSSQLTypes
import FSServer
import Synchronization

/// Makes one session trap, with the same instructions as a bug would. It exists only with the setting `faults: on`. Any thread
/// may use it.
final class TrapInjector: Sendable {
  private let pending = SessionMutex<InjectedTrap?>(nil)
  /// Always 1, which the compiler cannot know.
  private static let one = Atomic(1)
  private static let trappingVariable = fail(.precondition)

  /// Replaces the trap that has not happened yet.
  func arm(_ trap: InjectedTrap?) { pending.withLock { $0 = trap } }

  /// Returns the hook for a fiber's body.
  func hook(for fiber: ScheduledFiber, owner: @escaping () -> TrapOwner) -> TrapHook {
    TrapHook { [self] site in
      guard let kind = take(at: site, of: owner()) else { return }
      fiber.isTrapInjected = true
      Self.one.store(Self.fail(kind), ordering: .relaxed)
    }
  }

  private func take(at site: TrapSite, of owner: TrapOwner) -> InjectedTrap.Kind? {
    pending.withLock { pending in
      guard let trap = pending, trap.site == site, trap.owner == owner else { return nil }
      pending?.passes -= 1
      return trap.passes == 0 ? pending.take()?.kind : nil
    }
  }

  /// Never returns. The result keeps the compiler from removing the checks.
  @inline(never) private static func fail(_ kind: InjectedTrap.Kind) -> Int {
    let one = one.load(ordering: .relaxed)
    switch kind {
    case .precondition: precondition(one == 0, "a test has injected this trap")
    case .overflow: return Int.max + one
    case .index: return Array(repeating: 0, count: one)[one]
    case .fatalError: fatalError("a test has injected this trap")
    case .lock: return SessionMutex(0).withLock { _ in fail(.precondition) }
    case .initializer: return trappingVariable
    }
    return one
  }
}
