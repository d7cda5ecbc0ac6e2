import FSJournal
import FSNode
import FSPrimitives
import FSRing
import FSStore
import FSVolume
import Logging

/// Performs the node's effects on a lane's files, and passes the completions of that I/O to the node.
///
/// An effect never calls the node's `step`. If it fails immediately, the event goes to the inbox for the next turn.
final class DiskDriver {
  private let storage: any LaneStorage
  let logFiles: LogFiles
  let pageFile: PageFile
  private let peersFile: PeersFile
  private let node: Node
  private let inbox: Inbox
  private let log: Logger

  init(
    storage: any LaneStorage, logFiles: LogFiles, pageFile: PageFile, peersFile: PeersFile, node: Node, inbox: Inbox,
    log: Logger
  ) {
    self.storage = storage
    self.logFiles = logFiles
    self.pageFile = pageFile
    self.peersFile = peersFile
    self.node = node
    self.inbox = inbox
    self.log = log
  }

  // MARK: - Effects

  func perform(_ effect: JournalEffect, at now: Instant) {
    var failure: JournalEvent?
    switch effect {
    case .remove(let file): remove(file)
    case .write(let write): failure = logFiles.write(write, node.bytes(of: write), at: now)
    case .read(let read): failure = logFiles.read(read)
    case .prepare(let request): failure = logFiles.prepare(request)
    case .persisted, .loaded, .loadFailed, .opened, .closed, .failed:
      preconditionFailure("the node handles journal notifications itself")
    }
    if let failure { inbox.put(.journal(failure)) }
  }

  func perform(_ read: ScrubRead) {
    switch read {
    case .page(let request): pageFile.scrub(request)
    case .log(let request):
      if let errno = logFiles.scrub(request) { inbox.put(.scrubReadFailed(read, errno: errno)) }
    }
  }

  private func remove(_ file: UInt32) {
    do throws(SystemError) { try logFiles.remove(file) } catch {
      log.warning("could not remove a free log segment", metadata: ["reason": "\(error)"])
    }
  }

  func perform(_ effect: CheckpointEffect) {
    switch effect {
    case .grow(let bytes): pageFile.grow(to: bytes)
    case .shrink(let bytes): shrink(to: bytes)
    case .writePage(let page, let offset): pageFile.write(page, node.bytes(of: page), at: offset)
    case .sync: pageFile.synchronize()
    case .writeSuperblock(let page, let offset): pageFile.writeSuperblock(page, node.bytes(of: page), at: offset)
    case .awaitDiskSpace, .awaitLog, .finished, .failed:
      preconditionFailure("the node handles checkpoint notifications itself")
    }
  }

  /// Truncates the page file. A failure is harmless; the file only stays larger than necessary.
  private func shrink(to bytes: UInt64) {
    do throws(SystemError) { try pageFile.shrink(to: bytes) } catch {
      log.warning("could not truncate the page file", metadata: ["reason": "\(error)"])
    }
    inbox.put(.checkpoint(.shrunk))
  }

  func perform(_ request: PeerMemory.Write) { handlePeersWrite(peersFile.write(request)) }

  // MARK: - Completions

  /// Handles the completion of an operation on one of the files.
  func complete(_ completion: Completion, at now: Instant, into effects: inout NodeEffects) {
    let index = Token.index(of: completion.token)
    let result = completion.result
    switch Token.kind(of: completion.token) {
    case .logWrite: handleLogOutcome(logFiles.writeCompleted(index, result, at: now), now, &effects)
    case .logRead: handleLogOutcome(logFiles.readCompleted(index, result), now, &effects)
    case .segment, .pageGrow, .manifest:
      for event in storage.completed(completion) { handleStorageEvent(event, now, &effects) }
    case .pageRead: handlePageOutcome(pageFile.readCompleted(index, result), now, &effects)
    case .pageWrite: handlePageOutcome(pageFile.writeCompleted(index, result), now, &effects)
    case .superblockWrite: handlePageOutcome(pageFile.superblockCompleted(result), now, &effects)
    case .pageSync: handlePageOutcome(pageFile.synchronizeCompleted(result), now, &effects)
    case .pageScrub: scrubbed(pageFile.scrubCompleted(index, result), now, &effects)
    case .logScrub: scrubbed(logFiles.scrubCompleted(index, result), now, &effects)
    case .peersWrite: handlePeersWrite(peersFile.writeCompleted(result))
    default: preconditionFailure("the completion belongs to a file")
    }
  }

  private func handleStorageEvent(_ event: StorageEvent, _ now: Instant, _ effects: inout NodeEffects) {
    switch event {
    case .pagesGrown(let errno): handlePageOutcome(pageFile.growCompleted(errno: errno), now, &effects)
    case .segmentCreated(let errno): handleLogOutcome(logFiles.preparationCompleted(errno: errno), now, &effects)
    }
  }

  private func handleLogOutcome(_ outcome: LogFiles.Outcome, _ now: Instant, _ effects: inout NodeEffects) {
    switch outcome {
    case .inProgress: break
    case .event(let event): node.step(.journal(event), at: now, into: &effects)
    case .bytes(let id, let buffer, let count):
      let bytes = UnsafeRawBufferPointer(rebasing: buffer.memory.readOnly[..<count])
      node.logRead(id, bytes: bytes, at: now, into: &effects)
    }
  }

  private func handlePageOutcome(_ outcome: PageFile.Outcome, _ now: Instant, _ effects: inout NodeEffects) {
    switch outcome {
    case .inProgress: break
    case .event(let event): node.step(.checkpoint(event), at: now, into: &effects)
    case .page(let request, var frame):
      node.pageLoaded(request, in: &frame, at: now, into: &effects)
      pageFile.recycle(frame)
    case .readFailed(let request, let errno): node.step(.pageReadFailed(request, errno: errno), at: now, into: &effects)
    }
  }

  private func scrubbed(_ outcome: ScrubReads.Outcome, _ now: Instant, _ effects: inout NodeEffects) {
    switch outcome {
    case .inProgress: break
    case .bytes(let read, let buffer): node.scrubbed(read, bytes: buffer.memory.readOnly, at: now, into: &effects)
    case .failed(let read, let errno): node.step(.scrubReadFailed(read, errno: errno), at: now, into: &effects)
    }
  }

  private func handlePeersWrite(_ outcome: Transfer.Outcome) {
    if case .failed(let errno) = outcome {
      log.warning("could not write the `peers` file", metadata: ["reason": "\(systemText(errno))"])
    }
    if outcome != .inProgress { inbox.put(.peerMemoryWritten(isDurable: outcome == .complete)) }
  }
}
