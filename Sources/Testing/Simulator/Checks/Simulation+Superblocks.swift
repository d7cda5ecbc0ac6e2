import FSJournal
import FSNode
import FSPrimitives
import FSStore

// After each crash, both superblocks must pass the checks of `fscluster verify`, and a node must be able to start from
// the older one alone.

extension Simulation {
  /// Checks the disk of a machine that has just crashed, unless a fault has damaged or replaced that disk.
  func verifySuperblocks(of machine: Machine) {
    guard !machine.hasDamagedDisk, machine.rots.isEmpty, machine.original == nil else { return }
    var files = DiskFiles(machine.disk)
    // A crash can tear the superblock that was being written.
    let superblocks = [PageID(0), PageID(1)].compactMap { slot in
      machine.disk.view(Machine.pagesName, offset: slot.fileOffset, count: Store.pageBytes)
        .withUnsafeBytes { try? Superblock.decode($0) }
    }.sorted { $0.epoch > $1.epoch }
    for superblock in superblocks {
      let audit = CheckpointAudit(&files, superblock)
      if let problem = audit.pages.findings.first?.description ?? audit.problems.first {
        return fail("both checkpoints are consistent", "\(machine.id): \(problem)")
      }
      if audit.pages.compactLeaves > 0 { counters.count(.compactLeafVerified) }
      let identity = JournalIdentity(
        directory: superblock.identity.directory, lane: superblock.identity.lane, boot: .max)
      do throws(JournalError) {
        _ = try recoverJournal(files, identity: identity, checkpoints: audit.logStarts, entriesBytesMax: 0)
      } catch {
        return fail("the log is complete for both checkpoints", "\(machine.id), epoch \(superblock.epoch): \(error)")
      }
    }
    guard superblocks.count == 2 else { return }
    do {
      _ = try open(machine, DiskFiles(machine.disk, hiding: superblocks[0].slot))
      counters.count(.olderSuperblockOpened)
    } catch { fail("a node starts from the older superblock", "\(machine.id): \(error)") }
  }
}
