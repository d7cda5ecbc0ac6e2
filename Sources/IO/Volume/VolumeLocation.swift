import FSPrimitives
import FSRing

/// Ties a data directory to the place of its large files.
///
/// They are in the directory as long as it has `lane-0/pages`. Otherwise the file `device` holds the ID of the device
/// that has them. Removing `lane-0/pages` therefore commits a move to a device.
package struct VolumeLocation {
  /// A device must have this much space in addition to the files that are moved to it.
  private static let spareBytesMin: UInt64 = 128 << 20

  private let data: String
  private var markerPath: String { data + "/device" }

  package init(data: String) { self.data = data }

  package var isInDirectory: Bool { FileSystem.exists(data + "/" + LaneFile.pages.path(in: LaneID(0))) }
  package var isOnDevice: Bool { !isInDirectory && FileSystem.exists(markerPath) }

  /// Opens the volume. `device` must be given exactly if the files are on a device.
  package func open(device path: String?, access: VolumeAccess) throws(VolumeError) -> any Volume {
    guard let path else {
      guard isOnDevice else { return DirectoryVolume(data, bypassesCache: access != .read) }
      throw VolumeError("the page file and the log of \(data) are on a device", hint: "Set `device` to its path.")
    }
    guard isOnDevice else {
      throw VolumeError(
        "`device` is set, but the page file and the log are still in \(data)",
        hint: "Move them with `fscluster format --data \(data) --device \(path)`.")
    }
    let id = try deviceID()
    return try DeviceVolume(opening: try RawDevice(path, access: access), id: id, repairs: access == .write)
  }

  /// Formats `device`, moves the files of all lanes there, and returns their total size. The directory must be locked.
  /// After a crash, either the move is complete, or the directory still has all files and the move can be repeated.
  ///
  /// - Parameter freshID: A random number that identifies the device.
  /// - Throws: If the device is too small, or has the data of another directory. Other contents are not detected.
  package func move(to device: some DeviceMedium, owner: DeviceOwner, freshID: UInt64) throws(VolumeError) -> UInt64 {
    precondition(isInDirectory, "only files in the directory can be moved")
    let id = try unfinishedID(on: device) ?? freshID
    let source = DirectoryVolume(data, bypassesCache: false)
    let lanes = try VolumeError.wrapping { () throws(SystemError) in try source.lanes() }
    let sizes = try VolumeError.wrapping { () throws(SystemError) in try Self.sizes(of: lanes, in: source) }
    let needed = DeviceVolume.bytesNeeded(lanes: lanes.count, fileSizes: sizes) + Self.spareBytesMin
    guard device.byteCount >= needed else {
      throw VolumeError(
        "\(device.path) has \(device.byteCount >> 20) MiB, but this node needs at least \(needed >> 20) MiB",
        hint: "Choose a larger device.")
    }
    try VolumeError.wrapping { () throws(SystemError) in
      // The user that runs the node must be able to read the file, even if root formats the device.
      try FileSystem.replace(markerPath, with: Array("\(String(id, radix: 16))\n".utf8), mode: 0o644)
      let target = try DeviceVolume(formatting: device, id: id, owner: owner)
      for lane in lanes { try target.addLane(lane, copiedFrom: source) }
      for lane in lanes { try source.removeLane(lane) }
    }
    return sizes.reduce(0, +)
  }

  /// Returns the device's ID if an interrupted move from this directory has formatted it, or nil if it has no label.
  private func unfinishedID(on device: some DeviceMedium) throws(VolumeError) -> UInt64? {
    let hint = "If that data is no longer needed, erase it with `blkdiscard --zeroout --length 4MiB \(device.path)`."
    let marked = try? deviceID()
    switch DeviceLabel.read(from: device) {
    case .success(let label) where label.record.device == marked: return marked
    case .success(let label): throw VolumeError("\(device.path) holds the data of \(label.value.owner)", hint: hint)
    case .failure(.absent): return nil
    case .failure(.unreadable(let error)): throw VolumeError("\(error)")
    case .failure(let problem):
      throw VolumeError("\(device.path) holds FileStore data, but its label \(problem)", hint: hint)
    }
  }

  private static func sizes(of lanes: [LaneID], in volume: some Volume) throws(SystemError) -> [UInt64] {
    var sizes: [UInt64] = []
    for lane in lanes {
      for file in try volume.files(of: lane) { sizes.append(try volume.open(file, of: lane).byteCount) }
    }
    return sizes
  }

  private func deviceID() throws(VolumeError) -> UInt64 {
    let bytes = try VolumeError.wrapping { () throws(SystemError) in try FileSystem.read(markerPath, limit: 64) }
    guard let id = UInt64(String(decoding: bytes.prefix { $0 != 10 }, as: UTF8.self), radix: 16) else {
      throw VolumeError("\(markerPath) does not contain a device ID")
    }
    return id
  }
}

extension Volume {
  func files(of lane: LaneID) throws(SystemError) -> [LaneFile] {
    [.pages] + (try segments(of: lane).map(LaneFile.segment))
  }
}
