import FSJournal
import FSNode
import FSPrimitives
import FSStore

// The virtual disks are not encrypted. A page's birth epoch and a block's sequence show which key it would have, so
// after a pass the disk must hold nothing older than the rotation, whether it is live or not.

/// The point from which a machine would encrypt with its newest key.
struct KeyRotation {
  /// The first epoch whose pages use the key.
  var epoch: Epoch
  /// The last block that is known to use an older key.
  var sequence: UInt64
}

extension Simulation {
  func rotateKey(_ machine: Machine) {
    guard let node = machine.node, !isPaused(machine) else { return }
    machine.rotation = KeyRotation(epoch: node.currentEpoch, sequence: node.durableSequence)
    resumeReencryption(machine)
    scheduleTurn(machine)
    if random.chance(1, outOf: 3) { crashSoonIfEnabled(machine, within: 1000) }
  }

  /// Starts the pass if the machine has old keys. A crash or another disk may have undone epochs and sequences.
  func resumeReencryption(_ machine: Machine) {
    guard let node = machine.node, let rotation = machine.rotation else { return }
    node.beginReencryption(before: rotation.epoch, at: machine.clock(now))
    machine.rotation = KeyRotation(
      epoch: min(rotation.epoch, node.currentEpoch), sequence: min(rotation.sequence, node.durableSequence))
  }

  /// Checks the disk at the point at which a server would destroy its old keys.
  func checkReencryption(_ machine: Machine) {
    guard machine.node?.reencryption?.stage == .finished, let rotation = machine.rotation.take() else { return }
    counters.count(.reencrypted)
    // Damage may have changed a header.
    guard !machine.hasDamagedDisk else { return }
    for page in 2..<UInt32(machine.disk.size(Machine.pagesName) / Store.pageBytes) {
      let header = machine.disk.view(Machine.pagesName, offset: PageID(page).fileOffset, count: 16)
      let birth = header.withUnsafeBytes { Epoch($0.loadUnaligned(fromByteOffset: 8, as: UInt64.self)) }
      let isErased = header.allSatisfy { $0 == 0 }
      guard !isErased, birth < rotation.epoch, !machine.rots.contains(where: { $0.page == PageID(page) }) else {
        continue
      }
      return fail("no page is older than a finished pass", "\(machine.id): page \(page) was born in \(birth)")
    }
    for file in DiskFiles(machine.disk).files {
      for offset in stride(from: 0, to: file.bytes, by: 4096) {
        let start = machine.disk.view(Machine.logName(file.file), offset: offset, count: 4096)
        guard start.starts(with: "FSJB".utf8), let sequence = start.withUnsafeBytes(JournalFormat.sequence(of:)),
          sequence <= rotation.sequence
        else { continue }
        return fail("no log block is older than a finished pass", "\(machine.id): block \(sequence), file \(file.file)")
      }
    }
  }
}
