// Volume decides where a node's large files live: the page file and the log segments of each lane.
//
//     Volume ─┬─ DirectoryVolume    Directory/: files in the data directory
//             └─ DeviceVolume       Device/: extents of a raw device (Docs/Internals/Formats-device.md)
//
// A `Volume` is shared by all lanes. Its methods block, so they are for startup and for tools. `attach` returns the
// `LaneStorage` through which one lane's event loop uses and changes its files. Reads and writes are `Transfer`s on a
// `FileChannel`, and take no lock.
//
// # Invariants
//
// 1. A segment appears only once it is complete and filled with zeros. It replaces one with the same number atomically.
// 2. Space that has been reported as allocated can be written without ENOSPC.
// 3. A crash may undo the removal of a segment or the shrinking of the page file.

import FSPrimitives
import FSRing

/// The place that holds the page files and log segments of a node.
package protocol Volume: AnyObject, Sendable {
  /// Returns the lanes that have a page file, in ascending order.
  func lanes() throws(SystemError) -> [LaneID]
  /// Durably creates a lane with the page file `pages` and no segments. A crash leaves the whole lane or none.
  func addLane(_ lane: LaneID, pages: [UInt8]) throws(SystemError)
  /// Durably removes the files of a lane, which must not be in use. A crash leaves the whole lane or none.
  func removeLane(_ lane: LaneID) throws(SystemError)

  /// Returns the numbers of a lane's segments, in ascending order.
  func segments(of lane: LaneID) throws(SystemError) -> [UInt32]
  /// Opens a file for reading.
  func open(_ file: LaneFile, of lane: LaneID) throws(SystemError) -> StoredFile
  /// Frees the space of segments whose creation was interrupted. Failures are ignored.
  func removeIncompleteSegments(of lane: LaneID)
  /// Returns the unallocated space, which all lanes share.
  func freeBytes() throws(SystemError) -> UInt64

  /// Hands a lane's files to the event loop of `ring`. Call it once for each lane, on that loop's thread.
  func attach(_ lane: LaneID, to ring: Ring, options: StorageOptions) throws(SystemError) -> any LaneStorage
}

/// The files of one lane, for its event loop. Only one growth and one segment creation may be in progress.
package protocol LaneStorage: AnyObject {
  var features: StorageFeatures { get }
  func channel(to file: LaneFile, _ options: FileChannel.Options) throws(SystemError) -> FileChannel

  /// Starts to allocate the page file up to `bytes`. The new pages have arbitrary contents. Ends with `.pagesGrown`.
  func growPages(to bytes: UInt64)
  func shrinkPages(to bytes: UInt64) throws(SystemError)
  /// Starts to create a segment, whose size is a multiple of 4096. Ends with `.segmentCreated`, unless it throws.
  func createSegment(_ number: UInt32, bytes: UInt64) throws(SystemError)
  /// Removes a segment. Its open channels remain readable.
  func removeSegment(_ number: UInt32) throws(SystemError)

  /// Handles a completion with one of the tokens in `StorageOptions`.
  func completed(_ completion: Completion) -> [StorageEvent]
}

package enum LaneFile: Hashable, Sendable {
  case pages
  case segment(UInt32)

  /// Returns the file name of a segment: its number, padded to eight digits, and `.log`.
  package static func segmentName(_ number: UInt32) -> String {
    let digits = String(number)
    return String(repeating: "0", count: max(0, 8 - digits.count)) + digits + ".log"
  }

  /// Returns the number in a segment's file name, or nil for any other name.
  package static func segmentNumber(in name: String) -> UInt32? {
    guard name.hasSuffix(".log"), let number = UInt32(name.dropLast(4)), segmentName(number) == name else { return nil }
    return number
  }

  /// Returns the file's path relative to the data directory. Messages also use it for a file on a device.
  func path(in lane: LaneID) -> String {
    switch self {
    case .pages: "lane-\(lane.rawValue)/pages"
    case .segment(let number): "lane-\(lane.rawValue)/log/\(Self.segmentName(number))"
    }
  }
}

/// The end of an operation of `LaneStorage`. `errno` is nil on success. After ENOSPC, nothing has changed.
package enum StorageEvent: Equatable, Sendable {
  case pagesGrown(errno: Int32?)
  case segmentCreated(errno: Int32?)
}

package struct StorageOptions: Sendable {
  /// The tokens of the operations that grow the page file, create a segment, and write a device's manifest.
  let growToken: UInt64
  let segmentToken: UInt64
  let manifestToken: UInt64
  /// Whether urgent channels use polled I/O if the device offers it.
  let allowsPolling: Bool

  package init(growToken: UInt64, segmentToken: UInt64, manifestToken: UInt64, allowsPolling: Bool) {
    (self.growToken, self.segmentToken, self.manifestToken) = (growToken, segmentToken, manifestToken)
    self.allowsPolling = allowsPolling
  }
}

/// How a lane reaches its files.
package struct StorageFeatures: Equatable, Sendable {
  package enum Interface: String, Sendable {
    case files
    case blockDevice = "block-device"
    case passthrough = "nvme-passthrough"
  }

  package var interface: Interface
  package var isPolled = false
  /// Why an NVMe character device is used through its block device instead.
  package var passthroughProblem: String?
}

package enum VolumeAccess: Sendable {
  /// Reading while a node may be running.
  case peek
  /// Reading the files of a stopped node. A device is claimed.
  case read
  /// Running a node. A device is claimed.
  case write
}

/// The reason why a volume cannot be opened or created.
package struct VolumeError: Error, Equatable, Sendable, CustomStringConvertible {
  package let message: String
  /// What to do next, as a sentence.
  package let hint: String?

  init(_ message: String, hint: String? = nil) { (self.message, self.hint) = (message, hint) }

  package var description: String { hint.map { "\(message). \($0)" } ?? message }

  static func wrapping<T>(_ body: () throws(SystemError) -> T) throws(VolumeError) -> T {
    do throws(SystemError) { return try body() } catch { throw VolumeError("\(error)") }
  }
}
