import Journal
import Primitives
import Store

// Pages of trees that were discarded are freed a few a turn, with whatever else the turn has to do. It is this node's own
// business: other replicas do it when they come to it, and a checkpoint holds how far it has come.

/// What freeing waits for.
enum ReclaimState {
  case goesOn
  case awaitsPage(PageID)
  /// Memory or disk had no room for it; tried again in each turn that there is.
  case awaitsRoom
}

extension Node {
  private static let reclaimPagesMax = 32

  func reclaimPages() {
    guard isOpen, store.mayHaveDiscarded else { return }
    if case .awaitsPage(let page) = reclaim, pages.isLoading(page) { return }
    reclaim = .goesOn
    do throws(PrepareFailure) { _ = try store.reclaim(pagesMax: Self.reclaimPagesMax) } catch {
      guard case .missing(let missing) = error else { return reclaim = .awaitsRoom }
      reclaim = .awaitsPage(missing.page)
      load(missing, for: .discarded)
    }
  }

  /// A page of what is being freed cannot be had: what is below it stays taken.
  func abandonDiscarded(_ page: PageID, _ text: String) {
    do throws(PrepareFailure) {
      // Otherwise another one is to be freed before it.
      guard try store.abandonDiscarded(page) else { return }
      effects.notices.append(.scrubDamage(text, .gone))
    } catch {
      // It is one of the store's own pages. Else the order is given again, and leads here.
      if case .missing(let missing) = error, missing.page == page { fail(text) }
    }
  }

  /// Runs the compactor, which is due, and performs its effect.
  func compact() {
    let effect = compactor.step(
      store, at: now, logBytes: journal.statistics.bytesWritten, shards: { replicas.map(\.shard) },
      isReadable: { replica($0)?.hasLostState == false })
    room.mayHaveChanged = true
    switch effect {
    case .checkpoint: scrub.checkpointsToBegin = max(1, scrub.checkpointsToBegin)
    case .load(let page, let shard): load(page, for: shard.map(PageUser.shard) ?? .store)
    case .removeUnusedSegments: journal.removeUnusedSegments(into: &journalEffects)
    case .finishedPass(let moves): if moves > 0 { effects.notices.append(.compacted(moves: moves)) }
    case nil: break
    }
  }

  /// Whether the next turn is wanted at once.
  var hasMoreToReclaim: Bool {
    guard isOpen, !isClosing, store.mayHaveDiscarded else { return false }
    switch reclaim {
    case .goesOn: return true
    case .awaitsPage(let page): return !pages.isLoading(page)
    case .awaitsRoom: return false
    }
  }
}
