import ArgumentParser
import FSAdmin
import FSCBlkid
import FSInspect
import FSTransport
import FSVolume

/// `fscluster format --data DIR`: formats a raw device, and moves the page file and the log of a stopped node to it.
struct FormatCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "format",
    abstract: "Format a raw device, and move a stopped node's page file and log to it.",
    discussion: """
      The device is a block device or an NVMe character device (/dev/ng0n1). It is rejected if it is in use, or holds \
      a file system, a partition table or the data of another node. The node's small files stay in its data \
      directory. Afterwards, the node needs the setting `device`. If the command is interrupted, run it again.

      Example: fscluster format --data filestore/n1/data --device /dev/nvme1n1
      """)

  @OptionGroup var stopped: StoppedDataOptions
  @Flag(help: "Print the result as JSON.") var json = false

  private struct Formatted: Encodable {
    var node: String
    var device: String
    var size: UInt64
    var moved: UInt64
  }

  func run() throws(CommandError) {
    let location = VolumeLocation(data: stopped.data)
    guard !location.isOnDevice else {
      throw .usage("the page file and the log of \(stopped.data) are already on a device")
    }
    guard let path = stopped.device ?? StoppedData.configuredDevice(stopped.data) else {
      throw .usage("no device is specified", next: "Pass --device, or set `device` in the node's config.yaml.")
    }
    let data = try StoppedData(stopped.data, keyFile: stopped.encryptionKeyFile)
    // It holds the directory's lock.
    defer { withExtendedLifetime(data) {} }
    guard let owner = data.owner() else {
      throw .usage("\(stopped.data) has no intact superblock", next: "Check it with `fscluster verify`.")
    }
    let device: RawDevice
    do throws(VolumeError) { device = try RawDevice(path, access: .write) } catch { throw CommandError(error) }
    try Self.checkHasNoSignature(device.path)
    let moved: UInt64
    do throws(VolumeError) { moved = try location.move(to: device, owner: owner, freshID: Entropy.number()) } catch {
      // A rejection has a hint and changes nothing. Other errors are failed system calls.
      throw error.hint == nil ? .failed(error.message, next: "Fix the cause and retry.") : CommandError(error)
    }
    show(Formatted(node: owner.node.description, device: path, size: device.byteCount, moved: moved))
  }

  private func show(_ result: Formatted) {
    if json { return Console.out(Console.json(result)) }
    Console.out(
      "Formatted \(result.device) (\(Pretty.bytes(result.size))) for \(result.node), "
        + "and moved \(Pretty.bytes(result.moved)) to it.")
    guard StoppedData.configuredDevice(stopped.data) != result.device else { return }
    Console.out("Before starting the node, add this line to its configuration: device: \(result.device)")
  }

  /// Throws if libblkid finds a file system, a partition table, or a member of a RAID array or volume group.
  private static func checkHasNoSignature(_ path: String) throws(CommandError) {
    guard let probe = blkid_new_probe_from_filename(path) else { throw .usage("cannot examine \(path)") }
    defer { blkid_free_probe(probe) }
    blkid_probe_enable_superblocks(probe, 1)
    blkid_probe_set_superblocks_flags(probe, BLKID_SUBLKS_TYPE | BLKID_SUBLKS_USAGE | BLKID_SUBLKS_BADCSUM)
    blkid_probe_enable_partitions(probe, 1)
    // A GPT whose protective MBR is gone still describes data.
    blkid_probe_set_partitions_flags(probe, BLKID_PARTS_FORCE_GPT)
    let result = blkid_do_fullprobe(probe)
    guard result >= 0 else { throw .usage("cannot examine \(path)") }
    func value(_ name: String) -> String? {
      var text: UnsafePointer<CChar>?
      return blkid_probe_lookup_value(probe, name, &text, nil) == 0 ? text.map { String(cString: $0) } : nil
    }
    let noun = value("USAGE") == "filesystem" ? "a file system" : "other data"
    guard let found = value("TYPE").map({ "\(noun) (\($0))" }) ?? value("PTTYPE").map({ "a partition table (\($0))" })
    else { return }
    throw .usage("\(path) holds \(found)", next: "If it is no longer needed, erase it with `wipefs --all \(path)`.")
  }
}
