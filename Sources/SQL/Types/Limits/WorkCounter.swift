/// Keeps long statements off the event loop (Docs/Decisions/0087).
///
/// A session runs on its lane's thread, where nothing can preempt it. It therefore counts its work, and moves to a worker thread once
/// the count exceeds a budget, or before a step whose length is unknown. It returns when the statement ends.
/// A session that has only exceeded the budget also returns for short calls of the node (Docs/Decisions/0185).
///
/// Each method may switch threads, and so may a check for interrupts. The caller must hold no lock and no pointer into a page.
package protocol WorkCounter: AnyObject {
  /// Counts work, preferably before it is done. A unit is one simple step on one small value, about 100 instructions.
  func charge(work: Int)
  /// Reports that the statement handles a value or a row of this size. Steps on it take longer, so each later unit counts more.
  /// Sizes up to `SQLLimits.smallValueBytes` need not be reported.
  func noteValue(bytes: Int)
  /// Continues on a worker thread. Must precede work that is neither bounded nor counted, and calls that block the thread.
  func leaveLane()
}
