import FSJournal
import FSNode
import FSPrimitives
import FSRing
import FSServer
import FSStore

/// An in-memory copy of all files in a data directory.
package struct DirectoryImage {
  package var pages: [UInt8]
  package var segments: [UInt32: [UInt8]] = [:]
  package var boots: [UInt8]?

  package mutating func write(_ bytes: ArraySlice<UInt8>, to file: UInt32, at offset: Int) {
    segments[file]?.replaceSubrange(offset..<offset + bytes.count, with: bytes)
  }

  package mutating func writePages(_ bytes: ArraySlice<UInt8>, at offset: Int) {
    if pages.count < offset + bytes.count {
      pages.append(contentsOf: [UInt8](repeating: 0, count: offset + bytes.count - pages.count))
    }
    pages.replaceSubrange(offset..<offset + bytes.count, with: bytes)
  }
}

/// One disk operation of a node. Operations are recorded in completion order.
package enum DiskOperation {
  /// Durable on completion.
  case log(file: UInt32, offset: Int, [UInt8])
  case segment(file: UInt32, count: Int)
  case removed(file: UInt32)
  case grown(Int)
  /// Any of its sectors may be lost until the next `synced`.
  case page(offset: Int, [UInt8])
  case synced
  /// Durable on completion.
  case superblock(offset: Int, [UInt8])
  case boots([UInt8])
}

/// Decides which 512-byte sectors of a non-durable write survive a crash.
package enum Tearing: Sendable {
  case nothing, everything, firstHalf, lastHalf
  case random(UInt64)

  private func keeps(_ sector: Int, of count: Int) -> Bool {
    switch self {
    case .nothing: return false
    case .everything: return true
    case .firstHalf: return sector < count / 2
    case .lastHalf: return sector >= count / 2
    case .random(let seed):
      var random = SeededRandom(seed: seed &* 1_000_003 &+ UInt64(sector))
      return random.chance(1, outOf: 2)
    }
  }

  /// Whether an atomic operation, meaning anything other than a write, survives.
  package var keepsAtomicOperation: Bool { keeps(0, of: 2) }

  /// Returns the sectors of `bytes` that survive.
  package func survivingSectors(_ bytes: [UInt8]) -> [(offset: Int, bytes: ArraySlice<UInt8>)] {
    let count = bytes.count / 512
    return (0..<count).filter { keeps($0, of: count) }.map {
      ($0 * 512, bytes[$0 * 512..<($0 + 1) * 512])
    }
  }
}

extension DirectoryImage {
  /// Applies the parts of `operation` that survive `tearing`.
  package mutating func apply(_ operation: DiskOperation, _ tearing: Tearing = .everything) {
    switch operation {
    case .log(let file, let offset, let bytes):
      for chunk in tearing.survivingSectors(bytes) { write(chunk.bytes, to: file, at: offset + chunk.offset) }
    case .page(let offset, let bytes), .superblock(let offset, let bytes):
      for chunk in tearing.survivingSectors(bytes) { writePages(chunk.bytes, at: offset + chunk.offset) }
    case .segment, .removed, .grown, .boots:
      // The file system performs these atomically.
      if tearing.keepsAtomicOperation { applyWhole(operation) }
    case .synced: break
    }
  }

  private mutating func applyWhole(_ operation: DiskOperation) {
    switch operation {
    case .segment(let file, let count): segments[file] = [UInt8](repeating: 0, count: count)
    case .removed(let file): segments[file] = nil
    case .grown(let count):
      pages.append(contentsOf: [UInt8](repeating: 0, count: max(0, count - pages.count)))
    case .boots(let bytes): boots = bytes
    case .log, .page, .superblock, .synced: break
    }
  }

  /// Returns the image after a power failure during operation number `count`. Durable operations survive. `unsynced`
  /// tears the page writes since the last sync, and `last` tears the operation in progress.
  package static func afterCrash(
    from start: DirectoryImage, _ operations: [DiskOperation], at count: Int, unsynced: Tearing,
    last: Tearing
  ) -> DirectoryImage {
    var image = start
    let synced =
      operations[..<count].lastIndex { if case .synced = $0 { true } else { false } } ?? -1
    for (position, operation) in operations[..<count].enumerated() {
      if case .page = operation, position > synced {
        image.apply(operation, unsynced)
      } else {
        image.apply(operation)
      }
    }
    if count < operations.count { image.apply(operations[count], last) }
    return image
  }
}

/// A disk backed by a directory image, which a running node reads and writes.
package final class ImageDisk: LaneFiles {
  package var image: DirectoryImage
  package private(set) var operations: [DiskOperation] = []

  package init(_ image: DirectoryImage) { self.image = image }

  package var pagesBytes: UInt64 { UInt64(image.pages.count) }
  package var files: [JournalFile] {
    image.segments.keys.sorted().map {
      JournalFile(file: $0, bytes: UInt64(image.segments[$0]?.count ?? 0))
    }
  }

  package func read(file: UInt32, offset: UInt64, into target: UnsafeMutableRawBufferPointer)
    throws(JournalReadError)
  {
    try copy(image.segments[file] ?? [], Int(offset), target)
  }

  package func readPages(offset: UInt64, into target: UnsafeMutableRawBufferPointer)
    throws(JournalReadError)
  {
    try copy(image.pages, Int(offset), target)
  }

  private func copy(
    _ bytes: [UInt8], _ offset: Int, _ target: UnsafeMutableRawBufferPointer
  ) throws(JournalReadError) {
    guard offset + target.count <= bytes.count else { throw JournalReadError(errno: 5) }
    bytes.withUnsafeBytes {
      target.copyMemory(from: UnsafeRawBufferPointer(rebasing: $0[offset..<offset + target.count]))
    }
  }

  package func perform(_ operation: DiskOperation) {
    image.apply(operation)
    operations.append(operation)
  }
}

extension DirectoryImage {
  /// Writes the image as a real data directory.
  package func write(to path: String) throws(SystemError) {
    for part in ["", "/lane-0", "/lane-0/log"] { try FileSystem.makeDirectory(path + part) }
    try FileSystem.replace(path + "/LOCK", with: [])
    try FileSystem.replace(path + "/lane-0/pages", with: pages)
    for (file, bytes) in segments {
      try FileSystem.replace("\(path)/lane-0/log/\(LogFiles.name(of: file))", with: bytes)
    }
    if let boots { try FileSystem.replace(path + "/boots", with: boots) }
  }
}
